"""The requests that each caller sends to both stores, and the differences that reference/minio.md explains."""

from collections.abc import Iterator
from typing import Any

from tools.stress.migration.request import ALLOW, DENY, FRESH, Request
from tools.stress.migration.source import BUCKETS, FOLDERS

_TAGS = {"TagSet": [{"Key": "a", "Value": "b"}]}
_ON_BUCKETS = (
    "head_bucket", "get_bucket_location", "list_objects", "list_multipart_uploads", "get_bucket_versioning",
    "get_bucket_policy", "get_bucket_tagging", "get_bucket_lifecycle_configuration", "get_object_lock_configuration",
    "get_bucket_encryption", "get_bucket_acl", "delete_bucket",
)  # fmt: skip


def requests() -> Iterator[Request]:
    """Yield every operation on every bucket and folder. None changes what a later one is allowed."""
    yield Request("list_buckets", {})
    for bucket in BUCKETS:
        yield from (Request(operation, {"Bucket": bucket}) for operation in _ON_BUCKETS)
        yield Request("put_bucket_tagging", {"Bucket": bucket, "Tagging": _TAGS})
        yield Request("put_bucket_acl", {"Bucket": bucket, "ACL": "private"})
    for folder in FOLDERS:
        bucket, _, prefix = folder.partition("/")
        for operation, arguments in _in_folder(bucket, prefix):
            yield Request(operation, {"Bucket": bucket, **arguments})
    for operation in ("get_object_retention", "get_object_legal_hold"):
        yield Request(operation, {"Bucket": "vault", "Key": "held"})


def _in_folder(bucket: str, prefix: str) -> Iterator[tuple[str, dict[str, Any]]]:
    new = {"Key": f"{prefix}new.jpg"}
    for operation in ("list_objects_v2", "list_object_versions"):
        yield operation, {"Prefix": prefix, "Delimiter": "/"}
    for name in ("a.jpg", "b.txt", "missing"):
        yield "get_object", {"Key": prefix + name}
    for operation in ("head_object", "get_object_tagging"):
        yield operation, {"Key": f"{prefix}a.jpg"}
    for operation in ("put_object", "create_multipart_upload"):
        yield operation, new
    yield "put_object", {"Key": f"{prefix}tagged.txt", "Tagging": "a=b"}
    yield "put_object_tagging", {"Key": f"{prefix}b.txt", "Tagging": _TAGS}
    yield "delete_object_tagging", {"Key": f"{prefix}b.txt"}
    yield "put_object", {**new, "ACL": "private"}
    for source in (f"{bucket}/{prefix}a.jpg", "history/secret/a.jpg"):
        yield "copy_object", {**new, "CopySource": source}
    yield "upload_part", {**new, "UploadId": FRESH, "PartNumber": 1}
    for operation in ("list_parts", "abort_multipart_upload"):
        yield operation, {**new, "UploadId": FRESH}
    yield "delete_object", {"Key": f"{prefix}gone"}
    yield "delete_objects", {"Delete": {"Objects": [{"Key": f"{prefix}gone"}]}}
    if bucket == "history":
        for operation in ("get_object", "get_object_tagging", "delete_object_tagging", "delete_object"):
            yield operation, {**new, "VersionId": FRESH}


def explanation(caller: str, request: Request, outcomes: tuple[str, str], public: list[Request]) -> str | None:
    """Return the name under which reference/minio.md lists a difference, None if it does not.

    outcomes: of MinIO and of dynafs. public: the requests that both allow without a key.
    """
    if outcomes == (DENY, ALLOW) and request in public:
        return "Bucket policies"
    if set(outcomes) == {ALLOW, DENY} and request.place.endswith("/missing"):
        return "Missing objects"
    if outcomes == (ALLOW, DENY) and request.operation == "put_object" and "Tagging" in request.arguments:
        return "Uploads with tags"
    if outcomes == (ALLOW, DENY) and caller == "anonymous" and request.operation == "list_object_versions":
        return "Public versions"
    return None
