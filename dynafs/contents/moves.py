"""Copies and moves of files.

A move copies the file, then deletes the version that was copied: what another client stores meanwhile stays.
"""

from collections.abc import Awaitable, Callable
from typing import NamedTuple

import msgspec

from dynafs.contents.assembly import Assembly, AssemblyServices, Source
from dynafs.contents.files import SEEN_SIZE_BYTES_MAX
from dynafs.contents.publish import Target
from dynafs.contents.references import all_chunk_ids
from dynafs.coordinator.forwarding import Receipt
from dynafs.errors import FileChanged, NotFound, NotSupported, PreconditionFailed, RequestInvalid
from dynafs.files import Record, Version
from dynafs.files.version import (
    CHECKSUM_FIELDS,
    CONTENT_FIELDS,
    HEADER_FIELDS,
    MODIFIED_FIELD,
    PART_CHECKSUMS_FIELD,
    TAGS_FIELD,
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
#: The attributes of a copy, or a function that derives them from the source's version. It may raise to refuse the copy.
CopyAttributes = Attributes | Callable[[Version], Awaitable[Attributes]]


async def copy_file(
    services: AssemblyServices,
    source: Target,
    target: Target,
    read: Callable[[], Awaitable[Record]],
    attributes: CopyAttributes,
    *,
    is_move: bool = False,
    is_by_id: bool = False,
) -> Receipt:
    """Make the version of one file the newest one of another, or of the same one with other attributes.

    source: its request key is that of the delete after a move. read: reads the source. is_by_id: the client has named
    the version, which need not be the current one.
    Raises NotFound, RequestInvalid for a file with concurrent versions, FileChanged, QuorumError, ChunkUnavailable, and
    what `Assembly.commit` raises.
    """
    record, receipt = None, None
    if target.request is not None:
        receipt = await services.outcomes.find(target.request)
    if receipt is None:
        record = await read()
        if len(record.files) > 1:
            raise RequestInvalid(
                "from_path", f"{source.name} has {len(record.files)} concurrent versions; store one of them first"
            )
        is_renamed = is_move and source.name.bucket == target.name.bucket
        version, target = record.files[0], target._replace(is_renamed=is_renamed)
        if source.name == target.name:
            is_restored = is_by_id and version.history is not None
            target = target._replace(is_restored=True) if is_restored else _replacing_only(record, target)
        receipt = await _copy(services, source, await _with_attributes(version, attributes), target)
    elif source.request is not None and await services.outcomes.find(source.request) is not None:
        return receipt
    if is_move:
        await _delete_copied(services, source, receipt.version, record, attributes)
    return receipt


def _replacing_only(record: Record, target: Target) -> Target:
    """Return the target of a copy onto itself, which must not overwrite a concurrent write with the old contents. A
    last-writer-wins bucket cannot prevent that."""
    if target.keeps_both:
        return target._replace(replaces=record.shown_context(SEEN_SIZE_BYTES_MAX))
    if target.policy.is_available:
        return target
    condition = target.condition or WriteCondition()
    if condition.upload_id is None:
        condition = msgspec.structs.replace(condition, upload_id=record.files[0].upload_id)
    return target._replace(condition=condition)


async def _with_attributes(version: Version, attributes: CopyAttributes) -> Version:
    return (attributes if isinstance(attributes, Attributes) else await attributes(version)).of(version)


async def _copy(services: AssemblyServices, source: Target, version: Version, target: Target) -> Receipt:
    async with Assembly(services, target) as assembly:
        async for ids in all_chunk_ids(services.files, source.name.key, version):
            await assembly.add([Source(source.name, version, ids)])
        return await assembly.commit(version)


async def _delete_copied(
    services: AssemblyServices, source: Target, copied: Version, record: Record | None, attributes: CopyAttributes
) -> None:
    """Delete the source of a move if it still has the contents of the copy. record: as it was before the copy, None if
    an earlier request has copied it. attributes: what the copy has instead."""
    try:
        current = await services.files.read(source.name, source.policy)
        version = current.files[0]
        is_same = (
            (await _with_attributes(version, attributes)).contents == copied.contents
            if record is None
            else version.contents == record.files[0].contents
        )
        if not is_same:
            raise FileChanged(str(source.name))
        # In a bucket that keeps concurrent versions, one that was stored since stays.
        source = source._replace(replaces=(record or current).shown_context(SEEN_SIZE_BYTES_MAX))
        if not source.policy.is_available:
            source = source._replace(condition=WriteCondition(upload_id=version.upload_id))
        try:
            await services.publisher.delete(source)
        except NotSupported:
            # An owner runs a version without conditional writes, so the comparison above has to do.
            await services.publisher.delete(source._replace(condition=None, request=None))
    except NotFound:
        return  # another client has deleted it
    except PreconditionFailed:
        raise FileChanged(str(source.name)) from None
