"""Copies, moves and deletes of files.

A move copies the file, then deletes the version that was copied: what another client stores meanwhile stays.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

import msgspec

from dynafs.causality import Context
from dynafs.contents.assembly import Assembly, AssemblyServices, Source, Target
from dynafs.contents.files import SEEN_SIZE_BYTES_MAX
from dynafs.contents.references import all_chunk_ids
from dynafs.coordinator.commit import UNSTAMPED
from dynafs.coordinator.forwarding import Receipt
from dynafs.errors import FileChanged, NotFound, NotSupported, PreconditionFailed, RequestInvalid
from dynafs.files import Record, Version, VersionKind
from dynafs.files.version import (
    CHECKSUM_FIELDS,
    CONTENT_FIELDS,
    HEADER_FIELDS,
    MODIFIED_FIELD,
    PART_CHECKSUMS_FIELD,
    TAGS_FIELD,
    UPLOAD_ID_SIZE_BYTES,
)
from dynafs.files.write_condition import WriteCondition


class Attributes(NamedTuple):
    """What a copy has instead of what its source has; None: the same.

    metadata: the client's own. header_fields: see `files.version.HEADER_FIELDS`. tags: the value of `TAGS_FIELD`, empty
    for none. keeps_date: the copy was modified when its source was. checksum: see `CHECKSUM_FIELDS`.
    """

    content_type: str | None = None
    metadata: dict[str, str] | None = None
    header_fields: dict[str, str] | None = None
    tags: str | None = None
    keeps_date: bool = False
    checksum: dict[str, str] | None = None

    def of(self, version: Version) -> Version:
        """Return a version with these attributes."""
        if self.content_type is not None:
            version = msgspec.structs.replace(version, content_type=self.content_type)
        found = dict(version.metadata)
        if self.metadata is not None or self.header_fields is not None:
            metadata = version.user_metadata if self.metadata is None else self.metadata
            fields = version.fields_in(HEADER_FIELDS) if self.header_fields is None else self.header_fields
            found = {**metadata, **fields, **version.fields_in(CONTENT_FIELDS | {TAGS_FIELD})}
        if self.checksum:
            outdated = CHECKSUM_FIELDS | {PART_CHECKSUMS_FIELD}
            found = {name: value for name, value in found.items() if name not in outdated} | self.checksum
        found.pop(MODIFIED_FIELD, None)
        if self.keeps_date:
            found[MODIFIED_FIELD] = str(version.modified_ms)
        if self.tags is not None:
            found.pop(TAGS_FIELD, None)
        if self.tags:
            found[TAGS_FIELD] = self.tags
        return msgspec.structs.replace(version, metadata=found)


UNCHANGED = Attributes()


async def copy_file(
    services: AssemblyServices,
    source: Target,
    target: Target,
    read: Callable[[], Awaitable[Record]] | None = None,
    attributes: Attributes = UNCHANGED,
    *,
    is_move: bool = False,
) -> Receipt:
    """Make the version of one file the newest one of another, or of the same one with other attributes.

    source: its request key is that of the delete after a move. read: reads the source, if any copy of it will not do.
    Raises NotFound, RequestInvalid for a file with concurrent versions, FileChanged, QuorumError, ChunkUnavailable, and
    what `Assembly.commit` raises.
    """
    record, receipt = None, None
    if target.request is not None:
        receipt = await services.outcomes.find(target.request)
    if receipt is None:
        record = await (read() if read is not None else services.files.read(source.name, source.policy))
        if len(record.files) > 1:
            raise RequestInvalid(
                "from_path", f"{source.name} has {len(record.files)} concurrent versions; store one of them first"
            )
        is_renamed = is_move and source.name.bucket == target.name.bucket
        version, target = record.files[0], target._replace(is_renamed=is_renamed)
        if source.name == target.name and not target.policy.is_available:
            # What another client stores meanwhile must not be replaced by the contents from before.
            condition = msgspec.structs.replace(target.condition or WriteCondition(), upload_id=version.upload_id)
            target = target._replace(condition=condition)
        receipt = await _copy(services, source, version, target, attributes)
    elif source.request is not None and await services.outcomes.find(source.request) is not None:
        return receipt
    if is_move:
        await _delete_copied(services, source, receipt.version, record, attributes)
    return receipt


async def _copy(
    services: AssemblyServices, source: Target, version: Version, target: Target, attributes: Attributes
) -> Receipt:
    async with Assembly(services, target) as assembly:
        async for ids in all_chunk_ids(services.files, source.name.key, version):
            await assembly.add([Source(source.name, version, ids)])
        return await assembly.commit(attributes.of(version))


async def _delete_copied(
    services: AssemblyServices, source: Target, copied: Version, record: Record | None, attributes: Attributes
) -> None:
    """Delete the source of a move if it still has the contents of the copy. record: as it was before the copy, None if
    an earlier request has copied it. attributes: what the copy has instead."""
    try:
        current = await services.files.read(source.name, source.policy)
        version = current.files[0]
        is_same = (
            attributes.of(version).contents == copied.contents
            if record is None
            else version.contents == record.files[0].contents
        )
        if not is_same:
            raise FileChanged(str(source.name))
        # In a bucket that keeps concurrent versions, one that was stored since stays.
        seen = (record or current).shown_context(SEEN_SIZE_BYTES_MAX)
        if not source.policy.is_available:
            source = source._replace(condition=WriteCondition(upload_id=version.upload_id))
        try:
            await delete_file(services, source, seen)
        except NotSupported:
            # An owner runs a version without conditional writes, so the comparison above has to do.
            await delete_file(services, source._replace(condition=None, request=None), seen)
    except NotFound:
        return  # another client has deleted it
    except PreconditionFailed:
        raise FileChanged(str(source.name)) from None


async def delete_file(services: AssemblyServices, target: Target, seen: Context | None = None) -> Receipt:
    """Write a tombstone over a file. seen: see `FileReader.delete`. Raises NotFound, QuorumError, with a condition what
    `commit_if` raises, and with a request key what `Outcomes.write_once` raises."""
    if target.request is None:
        return await _delete(services, target, seen)
    upload_id = services.clock.random_bytes(UPLOAD_ID_SIZE_BYTES)
    write = partial(_delete, services, target, seen, upload_id)
    tombstone = Version(UNSTAMPED, VersionKind.TOMBSTONE, upload_id)
    return await services.outcomes.write_once(target.request, target.name, tombstone, write)


async def _delete(services: AssemblyServices, target: Target, seen: Context | None, upload_id: bytes = b"") -> Receipt:
    if target.condition is None:
        return await services.files.delete(target.name, target.policy, seen, upload_id)
    return await services.files.delete_if(target.name, target.policy, target.condition, upload_id)
