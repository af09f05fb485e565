"""Decides what must change so that the store has the same versions of an object as MinIO."""

from collections.abc import Iterator, Mapping, Sequence

from dynafs.core.files import Version
from dynafs.core.files.history.changes import Amendment, SetLegalHold, SetRetention, SetTags
from dynafs.core.files.history.ids import NULL_ID
from dynafs.core.files.version import ETAG_DIGEST, MODIFIED_FIELD, ORIGIN_FIELD, TAGS_FIELD
from dynafs.from_minio.importing.versions import PlannedVersion

#: The versions that the store has of an object, by the ids that S3 shows.
Stored = Mapping[str, Version]
#: Tags can be amended, and the import sets the others as it stores a version.
_NOT_COMPARED = (TAGS_FIELD, ETAG_DIGEST, MODIFIED_FIELD, ORIGIN_FIELD)


def can_become(stored: Version | None, wanted: PlannedVersion, now_ms: int) -> bool:
    """Return whether a version is the wanted one, or `amendments` make it that."""
    if stored is None or stored.number != wanted.origin.number or _fixed(stored) != _fixed(wanted.draft):
        return False
    had = stored.lock
    lock = wanted.draft.lock
    # A legal hold can only be turned off, and a retention that has ended cannot be set.
    has_ended = lock.retention not in (None, had.retention) and lock.retention.until_ms <= now_ms
    return not has_ended and (lock.legal_hold is not None or had.legal_hold is None)


def amendments(stored: Version, draft: Version) -> Iterator[Amendment]:
    """Yield the changes that give a version the tags and the lock of a draft."""
    version_id = stored.version_id or NULL_ID
    if (tags := draft.metadata.get(TAGS_FIELD, "")) != stored.metadata.get(TAGS_FIELD, ""):
        yield SetTags(version_id, tags)
    if draft.lock.retention != stored.lock.retention:
        yield SetRetention(version_id, draft.lock.retention, bypasses_governance=True)
    if draft.lock.legal_hold != stored.lock.legal_hold:
        yield SetLegalHold(version_id, bool(draft.lock.legal_hold))


def is_equal(stored: Version | None, wanted: PlannedVersion) -> bool:
    """Return whether a version is the wanted one, with its tags and its lock."""
    return stored is not None and can_become(stored, wanted, 0) and not any(amendments(stored, wanted.draft))


def uploads_in(wanted: Sequence[PlannedVersion], stored: Stored) -> list[PlannedVersion]:
    """Return the versions that were uploaded after all stored ones, with the delete markers that they cover."""
    newest = max((one.number for one in stored.values()), default=0)
    later = [one for one in wanted if one.origin.number > newest]
    # A null version replaces the one before, so a null marker would delete something.
    new = [one for one in later if (one.draft.is_file if one.source.id == NULL_ID else one.source.id not in stored)]
    while new and not new[-1].draft.is_file:
        new.pop()
    return new


def _fixed(version: Version) -> tuple[object, ...]:
    metadata = {name: value for name, value in version.metadata.items() if name not in _NOT_COMPARED}
    return version.kind, version.etag, version.size_bytes, version.content_type, metadata
