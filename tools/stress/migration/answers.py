"""Records all that an import must keep, as a client sees it: also ids, ETags, checksums and times."""

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from botocore.exceptions import ClientError

from tools.stress.migration.contents import FIELDS, SETTINGS
from tools.stress.migration.samples import UNLISTED

Answers = dict[str, Any]
_EXACT = (
    *FIELDS,
    *("ETag", "ContentLength", "LastModified", "TagCount"),
    *("ContentDisposition", "ContentEncoding", "ContentLanguage"),
    *("ChecksumCRC32", "ChecksumCRC32C", "ChecksumSHA1", "ChecksumSHA256"),
)


def answers_of(s3: Any) -> Answers:
    """Return the answers about every bucket and version."""
    found: Answers = {}
    for listed in s3.list_buckets()["Buckets"]:
        bucket = listed["Name"]
        found[f"{bucket} created"] = listed["CreationDate"].replace(microsecond=0)
        for operation, field in SETTINGS.items():
            with suppress(ClientError):  # not set
                found[f"{bucket} {field}"] = getattr(s3, operation)(Bucket=bucket).get(field)
        with suppress(ClientError):
            found[f"{bucket} Policy"] = json.loads(s3.get_bucket_policy(Bucket=bucket)["Policy"])
        pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
        for one in filter(None, pages.search("[Versions, DeleteMarkers][]")):
            if (bucket, one["Key"]) != UNLISTED:
                found.setdefault(f"{bucket}/{one['Key']}", []).append(_listed(s3, bucket, one))
    found["the unlisted object"] = _read(s3, {"Bucket": UNLISTED[0], "Key": UNLISTED[1]})
    return found


def differences(expected: Answers, found: Answers) -> list[str]:
    """Return a description of each answer that differs."""
    names = sorted(name for name in expected | found if expected.get(name) != found.get(name))
    return [f"{name}:\n  expected {expected.get(name)}\n  found    {found.get(name)}" for name in names]


def _listed(s3: Any, bucket: str, listed: Mapping[str, Any]) -> dict[str, Any]:
    name = {"Bucket": bucket, "Key": listed["Key"]}
    return {
        **{field: listed.get(field) for field in ("VersionId", "IsLatest", "ETag", "Size")},
        "listed time": listed["LastModified"].replace(microsecond=0),
        "by id": _read(s3, name | {"VersionId": listed["VersionId"]}) if "ETag" in listed else "a marker",
        "by key": _read(s3, name) if listed["IsLatest"] else None,
    }


def _read(s3: Any, name: Mapping[str, str]) -> dict[str, Any] | str:
    try:
        response = s3.get_object(**name)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    response |= s3.head_object(**name, ChecksumMode="ENABLED")
    is_multipart = "-" in response["ETag"] and not response["ETag"].endswith('-1"')
    return {
        "sha256": hashlib.sha256(response["Body"].read()).hexdigest(),
        "id": response.get("VersionId", "null"),
        "tags": sorted(s3.get_object_tagging(**name)["TagSet"], key=str) if response.get("TagCount") else [],
        "first part": s3.head_object(**name, PartNumber=1)["ContentLength"] if is_multipart else None,
        **{field: response[field] for field in _EXACT if field in response},
        "Metadata": {field.lower(): value for field, value in response["Metadata"].items()},
    }
