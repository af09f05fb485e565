"""Compares the answers of dynafs with MinIO's, apart from what the manual lists and what the report has refused."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from tools.stress.migration.seeded.permissions import ALLOW, COPY_TARGET, DENY, STRANGER
from tools.stress.migration.seeded.questions import SETTINGS, Answer, Question
from tools.stress.migration.seeded.report import Refusal


class Difference(NamedTuple):
    """A field of an answer that MinIO has never given so. None stands for a missing field."""

    question: Question
    field: str
    minios: list[str | None]
    ours: str | None

    def __str__(self) -> str:
        return f"{self.question}, {self.field}: MinIO {' or '.join(map(str, self.minios))}, dynafs {self.ours}"


class Comparison:
    """Knows MinIO's answers, and the refusals of the import."""

    def __init__(self, minios: Mapping[Question, list[Answer]], refusals: Sequence[Refusal]) -> None:
        self._minios = minios
        self._refusals = refusals

    def differences(self, ours: Mapping[Question, Answer]) -> list[Difference]:
        """Return the differences that nothing explains."""
        found = (one for question, answer in ours.items() for one in self._differences(question, answer))
        return [one for one in found if not (self._is_refused(one) or self._is_listed(one))]

    def _differences(self, question: Question, ours: Answer) -> Iterator[Difference]:
        # Of an object that one of them lacks, the status says all.
        given = [self._as_imported(question, one) for one in self._minios[question]]
        alike = [one for one in given if one.get("status") == ours.get("status")]
        for field in sorted({*ours}.union(*alike)) if alike else ["status"]:
            minios = list(dict.fromkeys(one.get(field) for one in alike or given))
            if ours.get(field) not in minios:
                yield Difference(question, field, minios, ours.get(field))

    def _as_imported(self, question: Question, minios: Answer) -> Answer:
        """Return MinIO's answer with the changes that reference/minio-import.md describes."""
        if question.kind != "object":
            return minios
        found = {name.replace("x-minio-meta-", "x-amz-meta-"): value for name, value in minios.items()}
        if not any(self._minios.get(Question("object-lock", question.bucket), ())):
            found = {name: value for name, value in found.items() if not name.startswith("x-amz-object-lock-")}
        return found

    def _is_refused(self, difference: Difference) -> bool:
        """What the report names may be missing, but nothing may take its place."""
        question, field, _, ours = difference
        named = {(one.subject, one.version_id) for one in self._refusals}
        subjects = {subject for subject, _ in named}
        if question.kind in ("versions", "objects"):  # the other versions are also read one by one
            return f"{question.bucket}/{field}" in subjects
        if question.kind in SETTINGS:
            return f"bucket {question.bucket}" in subjects and not ours
        if question.caller:
            return ours == DENY and not subjects.isdisjoint((f"key {question.caller}", f"bucket {question.bucket}"))
        if field != "status" or ours not in ("404", "405"):
            return False
        if not question.version_id:
            return question.path in subjects
        return not named.isdisjoint(((question.path, ""), (question.path, question.version_id)))

    def _is_listed(self, difference: Difference) -> bool:
        """Return whether reference/minio.md or reference/minio-import.md lists a difference."""
        question, field, minios, ours = difference
        if question.caller:
            # "Bucket policies": a key may do what it could do without signing.
            return ours == ALLOW and question.caller != STRANGER and self._is_possible(question)
        if question.kind in ("versions", "objects"):
            # MinIO serves an object that lies inside another, but does not list it. Its reads are compared.
            return minios == [None] and Question("object", question.bucket, field.rpartition("/")[0]) in self._minios
        if question.kind == "policy" and field != "status":
            # A statement that names users had no effect in MinIO.
            return ours is None and json.loads(field)["Principal"] != {"AWS": ["*"]}
        # MinIO stores these without showing them: the type, and in 2023 the checksum of a multipart upload.
        is_hidden = field == "x-amz-checksum-type" or (field.startswith("x-amz-checksum-") and "-" in (ours or ""))
        return is_hidden and minios == [None]

    def _is_possible(self, question: Question) -> bool:
        """Return whether MinIO allows each part of a request to its caller or to a stranger."""
        parts = [question._replace(kind="GetObject"), COPY_TARGET] if question.kind == "CopyObject" else [question]
        return all(
            any({"permission": ALLOW} in self._minios[part._replace(caller=one)] for one in (question.caller, STRANGER))
            for part in parts
        )
