"""What both stores are asked about buckets and objects. An answer has fields, which are compared one by one."""

import hashlib
import json
from typing import NamedTuple
from xml.etree import ElementTree as ET

from tools.stress.migration.seeded.caller import Caller, Response, listed_versions

Answer = dict[str, str]
#: The probes of permissions write keys that end in this. Listings are compared without them.
SCRATCH = "scratch"
SETTINGS = ("versioning", "object-lock", "tagging", "lifecycle", "policy")
_HEADERS = (
    "etag", "last-modified", "content-", "cache-control", "expires", "x-amz-meta-", "x-minio-meta-",
    "x-amz-object-lock-", "x-amz-checksum-",
)  # fmt: skip


class Question(NamedTuple):
    """kind: `buckets`, `versions`, `objects`, `object`, one of SETTINGS, or for a caller the name of a probe."""

    kind: str
    bucket: str = ""
    key: str = ""
    version_id: str = ""
    caller: str = ""

    @property
    def path(self) -> str:
        """`BUCKET` or `BUCKET/KEY`."""
        return f"{self.bucket}/{self.key}" if self.key else self.bucket

    @property
    def version(self) -> dict[str, str]:
        """The query that names its version."""
        return {"versionId": self.version_id} if self.version_id else {}

    def __str__(self) -> str:
        version = self.version_id and f"(version {self.version_id})"
        return " ".join(filter(None, (self.caller and f"{self.caller}:", self.kind, self.path, version)))


def questions_about(root: Caller, names: set[tuple[str, str, str]]) -> list[Question]:
    """Return the questions about all that a store lists, and about some further names; see `Source.names`."""
    found = [Question("buckets")]
    names = set(names)
    for bucket in _buckets(root):
        found += [Question(kind, bucket) for kind in ("versions", "objects", *SETTINGS)]
        for one in listed_versions(root, bucket):
            key = one.findtext("Key", "")
            names |= {(bucket, key, ""), (bucket, key, one.findtext("VersionId") or "null")}
    return found + [Question("object", *name) for name in sorted(names)]


def answer_to(question: Question, root: Caller) -> Answer:
    """Ask a question that has no caller."""
    match question.kind:
        case "buckets":
            return _buckets(root)
        case "versions":
            return _by_key(listed_versions(root, question.bucket), "VersionId", "IsLatest")
        case "objects":
            response = root.send("GET", question.bucket, {"list-type": "2"})
            return _by_key(response.document().findall("Contents") if response.is_ok else [])
        case "object":
            return _object(question, root)
        case _:
            return _setting(question.kind, root.send("GET", question.bucket, {question.kind: ""}))


def _buckets(root: Caller) -> Answer:
    listed = root.send("GET", "").document().iter("Bucket")
    return {one.findtext("Name", ""): one.findtext("CreationDate", "")[:19] for one in listed}


def _by_key(listed: list[ET.Element], *fields: str) -> Answer:
    found: dict[str, list[str]] = {}
    for one in listed:
        contents = ["marker"] if one.tag == "DeleteMarker" else [one.findtext("ETag", ""), one.findtext("Size", "")]
        words = [*(one.findtext(name) or "null" for name in fields), one.findtext("LastModified", "")[:19], *contents]
        found.setdefault(one.findtext("Key", ""), []).append(" ".join(words))
    return {key: "; ".join(versions) for key, versions in found.items() if not key.endswith(SCRATCH)}


def _object(question: Question, root: Caller) -> Answer:
    path, version = question.path, question.version
    response = root.send("GET", path, version, {"x-amz-checksum-mode": "ENABLED"})
    if not response.is_ok:
        return {"status": str(response.status)}
    headers = response.headers
    found = {name: value for name, value in headers.items() if name.startswith(_HEADERS)}
    found.pop("content-security-policy", None)
    if until := found.get("x-amz-object-lock-retain-until-date"):
        found["x-amz-object-lock-retain-until-date"] = until[:19]
    if headers.get("x-amz-tagging-count", "0") != "0":
        found["tags"] = _leaves(root.send("GET", path, {"tagging": "", **version}).document())
    if "-" in headers.get("etag", ""):
        found["first part"] = root.send("HEAD", path, {"partNumber": "1", **version}).headers.get("content-length", "")
    digest = hashlib.md5(response.body, usedforsecurity=False).hexdigest()
    found = {name: value for name, value in found.items() if value}
    return found | {"status": "200", "md5": digest, "version": headers.get("x-amz-version-id", "null")}


def _setting(kind: str, response: Response) -> Answer:
    if not response.is_ok:
        return {} if response.status == 404 else {"status": str(response.status)}
    if kind != "policy":
        return {kind: _leaves(response.document())}
    return {json.dumps(_sorted(one)): "a statement" for one in json.loads(response.body)["Statement"]}


def _leaves(document: ET.Element) -> str:
    """Return the values in a document, in an order of their own."""
    if document.tag == "Tagging":
        return " ".join(sorted(f"{one.findtext('Key')}={one.findtext('Value')}" for one in document.iter("Tag")))
    # The second is MinIO's own.
    ignored = ("MfaDelete", "ExpiryUpdatedAt")
    return " ".join(sorted(f"{one.tag}={one.text}" for one in document.iter() if one.text and one.tag not in ignored))


def _sorted(value: object) -> object:
    """MinIO keeps the lists of a policy as sets."""
    if isinstance(value, dict):
        return {name: _sorted(value[name]) for name in sorted(value)}
    return sorted(value) if isinstance(value, list) else value
