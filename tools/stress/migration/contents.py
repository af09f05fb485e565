"""Reads all that a move must keep, without the code of `dynafs mirror`."""

import hashlib
import json
from contextlib import suppress
from typing import Any

from botocore.exceptions import ClientError

FIELDS = (
    "ContentType",
    "CacheControl",
    "Metadata",
    "ObjectLockMode",
    "ObjectLockRetainUntilDate",
    "ObjectLockLegalHoldStatus",
)
#: {operation: the field of its response}
SETTINGS = {
    "get_bucket_versioning": "Status",
    "get_object_lock_configuration": "ObjectLockConfiguration",
    "get_bucket_tagging": "TagSet",
    "get_bucket_lifecycle_configuration": "Rules",
}


def contents_of(s3: Any) -> dict[str, Any]:
    """Return the settings of all buckets, and the history of each file."""
    found: dict[str, Any] = {}
    for bucket in (one["Name"] for one in s3.list_buckets()["Buckets"]):
        for operation, field in SETTINGS.items():
            with suppress(ClientError):  # not set
                found[f"{bucket} {field}"] = getattr(s3, operation)(Bucket=bucket).get(field)
        with suppress(ClientError):
            found[f"{bucket} Policy"] = json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])
        # One to a page, because boto3 separates delete markers from versions and loses their order.
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, MaxKeys=1)
        for one in filter(None, pages.search("[Versions, DeleteMarkers][]")):
            version = _version(s3, bucket, one) if "ETag" in one else "delete marker"
            found.setdefault(f"{bucket}/{one['Key']}", []).append((one["IsLatest"], version))
    return found


def _version(s3: Any, bucket: str, listed: dict[str, Any]) -> dict[str, Any]:
    name = {"Bucket": bucket, "Key": listed["Key"], "VersionId": listed["VersionId"]}
    response = s3.get_object(**name)
    return {
        "sha256": hashlib.sha256(response["Body"].read()).hexdigest(),
        "tags": s3.get_object_tagging(**name)["TagSet"],
        **{field: response.get(field) for field in FIELDS},
    }
