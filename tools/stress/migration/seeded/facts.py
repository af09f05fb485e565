"""What MinIO has at one moment, and the kinds of change between two moments. They show what a seed has tested."""

import json
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple
from zipfile import ZipFile

from tools.stress.migration.seeded.questions import SETTINGS, Answer, Question, answer_to, questions_about
from tools.stress.migration.seeded.source import Source

_TABLES = {
    "users": "user",
    "svcaccts": "service account",
    "groups": "group",
    "policies": "policy",
    "user_mappings": "attachment",
    "group_mappings": "attachment",
}
_MODE = "x-amz-object-lock-mode"


class Facts(NamedTuple):
    """answers: about buckets, their settings and each version. access: users and the like, by their table and name."""

    answers: dict[Question, Answer]
    access: dict[tuple[str, str], str]


def facts_of(minio: Source) -> Facts:
    """Ask MinIO."""
    listed = questions_about(minio.root, set())
    questions = [one for one in listed if one.version_id or one.kind in ("buckets", *SETTINGS)]
    return Facts({one: answer_to(one, minio.root) for one in questions}, dict(_access(minio)))


def _access(minio: Source) -> Iterator[tuple[tuple[str, str], str]]:
    minio.mc("admin", "cluster", "iam", "export", "source")
    for path in minio.work.glob("*-iam-info.zip"):
        with ZipFile(path) as archive:
            tables = {table: json.loads(archive.read(f"iam-assets/{table}.json")) for table in _TABLES}
        path.unlink()
        for table, entries in tables.items():
            # MinIO writes the lists of a policy in any order.
            yield from (((table, name), "".join(sorted(json.dumps(one)))) for name, one in entries.items())


def changes_between(earlier: Facts, later: Facts) -> Counter[str]:
    """Count the differences in users, buckets and versions by their kinds."""
    found = Counter[str]()
    for name in earlier.access | later.access:
        if verb := _verb(earlier.access.get(name), later.access.get(name)):
            found[f"{_TABLES[name[0]]} {verb}"] += 1
    keys = {one.path for one in later.answers}
    for question in earlier.answers | later.answers:
        old, new = earlier.answers.get(question, {}), later.answers.get(question, {})
        if question.kind == "buckets":
            verbs = (_verb(old.get(name), new.get(name), changed="made again") for name in old | new)
            found.update(f"bucket {verb}" for verb in verbs if verb)
        elif question.kind == "object":
            found.update(_of_version(old, new, is_key_left=question.path in keys))
    return found


def changes_in_settings(earlier: Facts, later: Facts) -> Counter[str]:
    """Count the differences in the settings of buckets by their kinds."""
    found = Counter[str]()
    for question in (one for one in later.answers if one.kind in SETTINGS):
        old, new = earlier.answers.get(question, {}), later.answers[question]
        if verb := _verb(any(old.values()) and old, any(new.values()) and new):
            found[f"bucket's {question.kind} {verb}"] += 1
    return found


def _verb(old: object, new: object, changed: str = "changed") -> str:
    if old and new:
        return changed * (old != new)
    return "removed" if old else "added" if new else ""


def _of_version(old: Answer, new: Answer, *, is_key_left: bool) -> Iterator[str]:
    if not (old and new):
        noun = "delete marker" if (old or new)["status"] == "405" else "version"
        lock = f" with a {mode.lower()} lock" if (mode := (old or new).get(_MODE)) else ""
        yield f"{noun}{lock} {_verb(old, new)}"
        if not is_key_left:
            yield "last version of an object removed"
        return
    fields = {name for name in old | new if old.get(name) != new.get(name)}
    if fields & {"status", "md5", "last-modified"}:
        yield "version rewritten" + " under a compliance lock" * (old.get(_MODE) == "COMPLIANCE")
        return
    if "tags" in fields:
        yield f"tags {_verb(old.get('tags'), new.get('tags'))}"
    if "x-amz-object-lock-legal-hold" in fields:
        yield "legal hold changed"
    if fields & {_MODE, "x-amz-object-lock-retain-until-date"}:
        yield f"retention from {old.get(_MODE, 'none').lower()} to {new.get(_MODE, 'none').lower()}"
