"""Translates MinIO's versions into ours, with the parsers of the S3 API: they store what a PUT of them would."""

from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from multidict import CIMultiDict

from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.history.locks import NO_LOCK
from dynafs.core.files.history.origins import Origin
from dynafs.core.files.validity import check_record
from dynafs.core.files.version import CHECKSUM_TYPE_FIELD, ETAG_DIGEST, HEADER_FIELDS, UNSTAMPED, checksum_field
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.from_minio.importing.buckets import UNKNOWN_BUCKET, BucketPlan
from dynafs.from_minio.importing.report import is_on
from dynafs.from_minio.volume import StoredVersion
from dynafs.http.s3.call import META_PREFIX, attributes_of
from dynafs.http.s3.files.parts import described
from dynafs.http.s3.subresources.locks import lock_in
from dynafs.http.s3.subresources.tags import given_field

MARKER = Version(UNSTAMPED, VersionKind.TOMBSTONE)
RANDOM_VARIABLE = "DYNAFS_MINIO_RANDOM_ETAGS"
_OWN_PREFIX = "x-minio-meta-"
_LOCK_PREFIX = "x-amz-object-lock-"
#: The stored headers that are carried, or their beginnings.
_CARRIED = ("etag", "content-type", "x-amz-tagging", META_PREFIX, _LOCK_PREFIX, *map(str.lower, HEADER_FIELDS))
_IDLE_LOCK = "its lock is dropped: its bucket has no Object Lock, so MinIO did not enforce it"


class PlannedVersion(NamedTuple):
    """One of MinIO's versions, and what it becomes.

    obstacle: why it cannot be imported, or empty.
    """

    source: StoredVersion
    origin: Origin
    draft: Version
    obstacle: str = ""


def plan_versions(name: FileName, versions: Sequence[StoredVersion], bucket: BucketPlan) -> Iterator[PlannedVersion]:
    """Yield the versions of an object, oldest first."""
    number = 0
    are_random = is_on(RANDOM_VARIABLE)
    for stored in versions:
        source = _without_idle_lock(stored._replace(is_etag_random=True) if are_random else stored, bucket)
        number = max(hybrid_time(max(source.modified_ns // 1_000_000, 1)), number + 1)
        origin = Origin(number, source.id)
        try:
            yield PlannedVersion(source, origin, _draft(name, source, bucket), source.obstacle)
        except DynafsError as error:
            yield PlannedVersion(source, origin, MARKER, source.obstacle or error.message)


def header_notes(source: StoredVersion) -> Iterator[str]:
    """Yield what becomes of those of a version's headers that S3 does not define, or that dynafs does not store."""
    for name, value in source.headers.items():
        if name.startswith(_OWN_PREFIX):
            yield f"metadata named {_OWN_PREFIX}* is now named {META_PREFIX}*"
        elif value and not name.startswith(_CARRIED) and (name, value) != ("x-amz-storage-class", "STANDARD"):
            yield f"the stored header {name} is not carried"


def _without_idle_lock(source: StoredVersion, bucket: BucketPlan) -> StoredVersion:
    """Some releases keep the lock of an object in a copy to a bucket without Object Lock."""
    if bucket.spec.object_lock or bucket is UNKNOWN_BUCKET:
        return source
    headers = {name: value for name, value in source.headers.items() if not name.startswith(_LOCK_PREFIX)}
    if headers == source.headers:
        return source
    return source._replace(headers=headers, notes=(*source.notes, _IDLE_LOCK))


def _as_sent(stored: Mapping[str, str]) -> CIMultiDict[str]:
    """Return the headers of a PUT that stores the same."""
    headers = CIMultiDict[str]()
    for name, value in stored.items():
        if name.startswith(_OWN_PREFIX):
            short = META_PREFIX + name.removeprefix(_OWN_PREFIX)
            headers[META_PREFIX + name if short in stored else short] = value
        elif value or not name.startswith(_LOCK_PREFIX):  # MinIO removes a retention by emptying its headers
            headers[name] = value
    return headers


def _draft(name: FileName, source: StoredVersion, bucket: BucketPlan) -> Version:
    """Raises DynafsError for a version that no node would store."""
    if not bucket.is_versioned and (source.is_marker or source.id != NULL_ID):
        raise RequestInvalid("version", "its bucket has no versioning")
    if source.is_marker:
        return MARKER
    headers = _as_sent(source.headers)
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
    kind = "COMPOSITE" if checksum and checksum.part_count else "FULL_OBJECT"
    fields = {ETAG_DIGEST: "md5" if source.has_digest else "none"}
    if "-" in source.etag and source.has_digest and source.part_sizes:
        parts = [Version(UNSTAMPED, VersionKind.FILE, size_bytes=size, metadata={}) for size in source.part_sizes]
        for part, digest in zip(parts, checksum.parts if checksum else (), strict=False):
            assert checksum is not None
            part.metadata[checksum_field(checksum.algorithm)] = b64encode(digest).decode()
        fields |= described(parts, kind)
    if checksum is not None:
        count = f"-{checksum.part_count}" if checksum.part_count else ""
        fields[checksum_field(checksum.algorithm)] = b64encode(checksum.digest).decode() + count
        fields[CHECKSUM_TYPE_FIELD] = kind
    return fields
