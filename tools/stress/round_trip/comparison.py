"""Reads what a store holds without the code of `dynafs mirror`, and finds the differences that no report has named."""

import hashlib
import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from botocore.exceptions import ClientError

_HEADERS = ("cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires")
#: {setting, as a note would call it: (operation, field of its response)}
_SETTINGS = {
    "versioning": ("get_bucket_versioning", "Status"),
    "lock": ("get_object_lock_configuration", "ObjectLockConfiguration"),
    "tags": ("get_bucket_tagging", "TagSet"),
    "cors": ("get_bucket_cors", "CORSRules"),
    "lifecycle": ("get_bucket_lifecycle_configuration", "Rules"),
    "policy": ("get_bucket_policy", "Policy"),
}
#: {aspect: the words by which a note names it}; others are named by themselves.
_WORDS = {
    "versioning": "versioned|versioning",
    "versions": "versions|history",
    "retention": "retention|lock",
    "legal hold": "legal hold|lock",
}


class Fact(NamedTuple):
    """One aspect of a bucket or of a current file. The aspect `versions` has all that is older."""

    name: str
    aspect: str


def facts_of(s3: Any) -> dict[Fact, Any]:
    """Return all that a store holds. What is not set is left out."""
    found: dict[Fact, Any] = {}
    for bucket in (one["Name"] for one in s3.list_buckets()["Buckets"]):
        found[Fact(bucket, "existence")] = True
        for setting, (operation, field) in _SETTINGS.items():
            value = _optional(s3, operation, Bucket=bucket).get(field)
            found[Fact(bucket, setting)] = json.loads(value) if value and setting == "policy" else value
        for key, history in _histories(s3, bucket, is_versioned=bool(found[Fact(bucket, "versioning")])).items():
            current, older = (history[0], history[1:]) if history[0] else ({}, history)
            aspects = current | {"versions": older}
            found |= {Fact(f"{bucket}/{key}", aspect): value for aspect, value in aspects.items()}
    return {fact: value for fact, value in found.items() if value}


def _optional(s3: Any, operation: str, **arguments: str) -> Any:
    try:
        return getattr(s3, operation)(**arguments)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (404, 501):
            raise
        return {}


def _histories(s3: Any, bucket: str, *, is_versioned: bool) -> dict[str, list[dict[str, Any]]]:
    """Return the versions of each key, newest first. A delete marker is empty."""
    # One to a page, because boto3 separates delete markers from versions and loses their order.
    listing = s3.get_paginator("list_object_versions" if is_versioned else "list_objects_v2")
    found: dict[str, list[dict[str, Any]]] = {}
    for one in filter(None, listing.paginate(Bucket=bucket, MaxKeys=1).search("[Contents, Versions, DeleteMarkers][]")):
        name = {"Bucket": bucket} | {field: one[field] for field in ("Key", "VersionId") if field in one}
        found.setdefault(one["Key"], []).append(_version(s3, name) if "ETag" in one else {})
    return found


def _version(s3: Any, name: dict[str, str]) -> dict[str, Any]:
    response = s3.get_object(**name)
    headers = response["ResponseMetadata"]["HTTPHeaders"]
    return {
        "contents": hashlib.sha256(response["Body"].read()).hexdigest(),
        "ETag": response["ETag"],
        **{header: headers.get(header) for header in _HEADERS},
        "metadata": {key.lower(): value for key, value in response["Metadata"].items()},
        "tags": {tag["Key"]: tag["Value"] for tag in _optional(s3, "get_object_tagging", **name).get("TagSet", ())},
        "retention": [
            response[field] for field in ("ObjectLockMode", "ObjectLockRetainUntilDate") if field in response
        ],
        "legal hold": response.get("ObjectLockLegalHoldStatus") == "ON",
    }


def differences(before: dict[Fact, Any], after: dict[Fact, Any]) -> Iterator[Fact]:
    """Yield the facts that differ. A file without a content type may get the default of another store."""
    for fact in sorted(before | after):
        is_default = fact.aspect == "content-type" and fact not in before
        if before.get(fact) != after.get(fact) and not is_default:
            yield fact


def note_on(fact: Fact, notes: list[dict[str, Any]]) -> str:
    """Return the text of the note that names this aspect of the file or its bucket; empty if there is none."""
    words = re.compile(rf"\b({_WORDS.get(fact.aspect, fact.aspect)})", re.IGNORECASE)
    for note in notes:
        # A note on the bucket covers its files, unless it is about a setting, such as the bucket's own tags.
        names = {fact.name} if "setting" in note["text"] else {fact.name, fact.name.partition("/")[0]}
        if words.search(note["text"]) and not names.isdisjoint(note["examples"]):
            return str(note["text"])
    return ""
