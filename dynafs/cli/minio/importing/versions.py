"""Translates MinIO's versions into ours, with the parsers of the S3 API: they store what a PUT of them would."""

import re
from base64 import b64encode
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from multidict import CIMultiDict

from dynafs.cli.minio.importing.buckets import BucketPlan
from dynafs.cli.minio.importing.report import is_on
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.history.locks import NO_LOCK
from dynafs.core.files.history.origins import Origin
from dynafs.core.files.validity import check_record
from dynafs.core.files.version import CHECKSUM_TYPE_FIELD, ETAG_DIGEST, UNSTAMPED, checksum_field
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.http.s3.call import attributes_of
from dynafs.http.s3.files.parts import described
from dynafs.http.s3.subresources.locks import lock_in
from dynafs.http.s3.subresources.tags import given_field
from dynafs.minio_volume import StoredVersion

MARKER = Version(UNSTAMPED, VersionKind.TOMBSTONE)
RANDOM_VARIABLE = "DYNAFS_MINIO_RANDOM_ETAGS"
#: Recent releases take a UUID for a random ETag. Those of older ones, and of multipart uploads, look like any other.
_UUID_ETAG = re.compile(r"[0-9a-f]{12}4[0-9a-f]{3}[89ab][0-9a-f]{15}(-1)?")


class PlannedVersion(NamedTuple):
    """One of MinIO's versions, and what it becomes.

    obstacle: why it cannot be imported, or empty.
    """

    source: StoredVersion
    origin: Origin
    draft: Version
    obstacle: str = ""


def subject_of(name: FileName, source: StoredVersion) -> str:
    """Return how the report names a version."""
    return str(name) if source.id == NULL_ID else f"{name} (version {source.id})"


def plan_versions(name: FileName, versions: Sequence[StoredVersion], bucket: BucketPlan) -> Iterator[PlannedVersion]:
    """Yield the versions of an object, oldest first."""
    number = 0
    are_random = is_on(RANDOM_VARIABLE)
    for stored in versions:
        source = stored._replace(is_etag_random=are_random or bool(_UUID_ETAG.fullmatch(stored.etag)))
        number = max(hybrid_time(max(source.modified_ns // 1_000_000, 1)), number + 1)
        origin = Origin(number, source.id)
        try:
            yield PlannedVersion(source, origin, _draft(name, source, bucket), source.obstacle)
        except DynafsError as error:
            yield PlannedVersion(source, origin, MARKER, source.obstacle or error.message)


def _draft(name: FileName, source: StoredVersion, bucket: BucketPlan) -> Version:
    """Raises DynafsError for a version that no node would store."""
    if not bucket.is_versioned and (source.is_marker or source.id != NULL_ID):
        raise RequestInvalid("version", "its bucket has no versioning")
    if source.is_marker:
        return MARKER
    # MinIO removes a retention by emptying its headers.
    headers = CIMultiDict(pair for pair in source.headers.items() if pair[1] or "object-lock" not in pair[0])
    attributes = attributes_of(headers)
    metadata = {**(attributes.metadata or {}), **(attributes.header_fields or {}), **given_field(headers)}
    lock = lock_in(headers)
    if lock.is_set and not bucket.spec.object_lock:
        raise RequestInvalid("lock", "its bucket has no Object Lock")
    draft = Version(
        UNSTAMPED,
        VersionKind.FILE,
        size_bytes=source.size_bytes,
        content_type=attributes.content_type or "",
        etag=source.etag,
        metadata=metadata | _content_fields(source),
        history=History(lock=lock) if lock != NO_LOCK and bucket.spec.object_lock else None,
    )
    check_record(name.key, Record({}, (draft,)))
    return draft


def _content_fields(source: StoredVersion) -> dict[str, str]:
    """Return the metadata about the ETag, the parts and the checksum."""
    checksum = source.checksum
    kind = "COMPOSITE" if checksum and checksum.is_composite else "FULL_OBJECT"
    fields = {ETAG_DIGEST: "md5" if source.has_digest else "none"}
    if "-" in source.etag and source.has_digest and source.part_sizes:
        parts = [Version(UNSTAMPED, VersionKind.FILE, size_bytes=size, metadata={}) for size in source.part_sizes]
        for part, digest in zip(parts, checksum.parts if checksum else (), strict=False):
            assert checksum is not None
            part.metadata[checksum_field(checksum.algorithm)] = b64encode(digest).decode()
        fields |= described(parts, kind)
    if checksum is not None:
        count = f"-{len(source.part_sizes)}" if checksum.is_composite else ""
        fields[checksum_field(checksum.algorithm)] = b64encode(checksum.digest).decode() + count
        fields[CHECKSUM_TYPE_FIELD] = kind
    return fields
