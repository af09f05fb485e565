"""The requests that show what each caller may do. None of them changes an object of the history."""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple
from urllib.parse import quote

from tools.stress.migration.seeded.caller import NONE, Caller, Fields, listed_versions
from tools.stress.migration.seeded.object_steps import tagging
from tools.stress.migration.seeded.policies import BUCKETS, FOLDERS
from tools.stress.migration.seeded.questions import SCRATCH, Answer, Question

STRANGER = "stranger"
ALLOW, DENY = "allow", "deny"
#: Every history writes these objects, and leaves them alone.
PROBED = [f"{bucket}/{folder}probed" for bucket in BUCKETS for folder in FOLDERS]
_COPY_TARGET = f"{BUCKETS[0]}/{FOLDERS[0]}{SCRATCH}"
#: Errors that only a caller with the permission gets.
_AFTER_THE_CHECK = (b"NoSuchObjectLockConfiguration", b"SlowDownWrite")
_UNKNOWN_ID = "11111111-1111-4111-8111-111111111111"


class Probe(NamedTuple):
    """A request, without its path and version."""

    method: str
    query: Fields = NONE
    headers: Fields = NONE
    body: bytes = b""


_ON_BUCKETS = {
    "HeadBucket": Probe("HEAD"),
    "GetBucketLocation": Probe("GET", {"location": ""}),
    "GetBucketPolicy": Probe("GET", {"policy": ""}),
    "GetBucketVersioning": Probe("GET", {"versioning": ""}),
    "GetBucketTagging": Probe("GET", {"tagging": ""}),
    "ListMultipartUploads": Probe("GET", {"uploads": ""}),
}
_ON_FOLDERS = {
    "ListObjects": Probe("GET", {"list-type": "2", "max-keys": "1"}),
    "ListObjectVersions": Probe("GET", {"versions": "", "max-keys": "1"}),
}
_READS = {"GetObject": Probe("GET"), "GetObjectTagging": Probe("GET", {"tagging": ""})}
_WRITES = {
    "PutObject": Probe("PUT", body=b"scratch"),
    "PutObjectTagging": Probe("PUT", {"tagging": ""}, body=tagging({"a": "b"})),
    "DeleteObject": Probe("DELETE"),
}
_RARE = {
    "GetObject with a Referer": Probe("GET", headers={"referer": "https://example.com/page"}),
    "GetObjectRetention": Probe("GET", {"retention": ""}),
}
_ACTIONS = {
    "HeadBucket": "ListBucket",
    "ListObjects": "ListBucket",
    "ListObjectVersions": "ListBucket",
    "ListMultipartUploads": "ListBucketMultipartUploads",
    "GetObject with a Referer": "GetObject",
    "CopyObject": "GetObject",
}


def action_of(question: Question) -> str:
    """Return the action of a policy that a probe needs, without regard to versions."""
    return _ACTIONS.get(question.kind, question.kind)


def probes_for(callers: Iterable[str], root: Caller) -> list[Question]:
    """Return the questions about the permissions of some callers."""
    ids = {}
    for path in PROBED:
        bucket, _, key = path.partition("/")
        ids[path] = next((one.findtext("VersionId", "") for one in listed_versions(root, bucket, key)), "")
    return [one._replace(caller=caller) for caller in callers for one in _probes(ids)]


def _probes(ids: Mapping[str, str]) -> Iterator[Question]:
    for bucket in BUCKETS:
        yield from (Question(kind, bucket) for kind in (*_ON_BUCKETS, *_ON_FOLDERS))
        yield Question("GetObject with a Referer", bucket, f"{FOLDERS[0]}probed")
    yield Question("GetObjectRetention", "vault", f"{FOLDERS[0]}probed")
    for path, version_id in ids.items():
        bucket, _, key = path.partition("/")
        folder = key.removesuffix("probed")
        yield from (Question(kind, bucket, folder) for kind in _ON_FOLDERS)
        yield from (Question(kind, bucket, key, one) for kind in _READS for one in ("", version_id))
        yield from (Question(kind, bucket, folder + SCRATCH) for kind in _WRITES)
        yield Question("DeleteObject", bucket, folder + SCRATCH, _UNKNOWN_ID)
        if bucket == "history":
            yield from (Question("CopyObject", bucket, key, one) for one in ("", version_id))


def permission(question: Question, caller: Caller) -> Answer:
    """Send a probe. A caller that is told that something is not there has been let in."""
    if question.kind == "CopyObject":
        origin = quote(question.path) + (question.version_id and f"?versionId={question.version_id}")
        response = caller.send("PUT", _COPY_TARGET, {}, {"x-amz-copy-source": origin})
    elif probe := _ON_FOLDERS.get(question.kind):
        response = caller.send(
            "GET", question.bucket, {**probe.query, **({"prefix": question.key} if question.key else {})}
        )
    else:
        probe = (_ON_BUCKETS | _READS | _WRITES | _RARE)[question.kind]
        response = caller.send(probe.method, question.path, {**probe.query, **question.version}, *probe[2:])
    if response.is_ok or response.status in (404, 405) or any(code in response.body for code in _AFTER_THE_CHECK):
        return {"permission": ALLOW}
    return {"permission": DENY if response.status == 403 else f"{response.status} {response.body[:200]!r}"}
