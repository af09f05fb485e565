"""Indexes the segment entries that a crash kept out of the index, or rebuilds the whole chunk index.

A segment is an append-only file of entries, each with a header, a record's key and a chunk. For each segment, the index
stores its "indexed end", the offset up to which it knows the entries, in the column family `node`.

An entry is valid if its header's checksum and its chunk's hash match. After an invalid one, the scan continues at the
next valid header, so damage only affects the entries that it covers.

An indexed entry also gets a reference, which says that the upload named in its header uses the chunk. A segment does
not tell whether that is still true. So the reference is queued for garbage collection to check, with a special value in
place of its time: GUESSED_MS if the upload may still be running, or 0 if it is known to have ended.
"""

from collections.abc import Iterator
from contextlib import closing
from itertools import chain, islice, takewhile
from typing import NamedTuple

from dynafs.errors import RemoteProtocolError
from dynafs.observe.events import get_logger
from dynafs.ports.rows import GAP_FACT, GUESSED_MS, Gap
from dynafs.storage.chunk_checksums import (
    BLOCKS,
    BlockSums,
    store_sums,
    sums_to_store,
)
from dynafs.storage.disk import ChunkPlace, Index, SegmentFile, SegmentMedium
from dynafs.storage.index.merkle import TreeWrites
from dynafs.storage.index.reference_queue import enqueue
from dynafs.storage.index.row_codecs import encode_reference, reference_in
from dynafs.storage.index.stored import decode_stored
from dynafs.storage.os_errors import DAMAGE_ERRNOS, translate
from dynafs.storage.segment_samples import SAMPLED
from dynafs.wire.compression import FRAME_HEADER_SIZE_BYTES_MAX, decompress, stated_size_bytes
from dynafs.wire.fragments import checked_id
from dynafs.wire.frames import BODY_SIZE_BYTES_MAX
from dynafs.wire.segments import (
    ENTRY_HEADER_SIZE_BYTES,
    MAGIC,
    EntryHeader,
    decode_entry_header,
    is_intact,
)

log = get_logger()

_INDEXED = b"indexed:"
#: In `node`: the highest segment number as of the last removal or loss. Numbers are not used twice: a file that
#: returns would replace the new one, and an older index would take the start of the new one for indexed.
LAST_SEGMENT_KEY = b"last_segment"
_SEARCH_SIZE_BYTES = 1 << 20
#: The smallest part of a file that the kernel reads.
PAGE_SIZE_BYTES = 4096
#: Entries per index write.
_RECOVERY_BATCH = 256


class FoundEntry(NamedTuple):
    """A valid entry found in a segment."""

    header: EntryHeader
    key: bytes
    place: ChunkPlace
    sums: BlockSums | None = None


def indexed_key(segment: int) -> bytes:
    """Return the key in `node` for the offset up to which a segment is indexed."""
    return _INDEXED + b"%08d" % segment


def indexed_end(index: Index, segment: int) -> int:
    """Return the offset up to which a segment is indexed. Raises StoreError."""
    return decode_stored("end of a segment", int, index.get("node", indexed_key(segment)) or b"0")


def indexed_ends(index: Index) -> dict[int, int]:
    """Return {segment: its indexed end} for all segments that the index knows."""
    rows = takewhile(lambda row: row[0].startswith(_INDEXED), index.scan("node", _INDEXED))
    return {int(key[len(_INDEXED) :]): decode_stored("end of a segment", int, end) for key, end in rows}


def last_segment(index: Index) -> int:
    """Return the highest segment number that the index has ever known. Raises StoreError."""
    noted = decode_stored("last segment", int, index.get("node", LAST_SEGMENT_KEY) or b"0")
    return max([noted, *indexed_ends(index)])


def recover(index: Index, segments: SegmentMedium) -> int:
    """Index the entries that the index lacks at the end of each segment. Return their number."""
    added = 0
    for number in segments.numbers():
        start = indexed_end(index, number)
        end = segments.size_bytes(number)
        if start < end:
            count = _index_entries(index, number, unindexed_entries(index, segments, number), end)
            if count:
                log.info("store.recovered", segment=number, entries=count, from_bytes=start, to_bytes=end)
            added += count
    return added


def unindexed_entries(index: Index, segments: SegmentMedium, number: int) -> Iterator[FoundEntry]:
    """Return the valid entries of a segment after its indexed end.

    If no entry ends at that offset, the file was incomplete or a different one when it was indexed. All its entries are
    returned then.
    """
    file = _open_synced(segments, number)
    start = indexed_end(index, number)
    return scan_segment(file, number, start if _is_between_entries(file, number, start) else 0)


def _is_between_entries(file: SegmentFile, number: int, offset: int) -> bool:
    """Return whether the chain of headers from the start of the file leads exactly to an offset."""
    # A header at the offset itself proves nothing: objects may contain segment files.
    reached = 0
    while reached < offset and (entry := unverified_entry_at(file, number, reached)) is not None:
        reached = entry.place.end
    return reached == offset


def forget_places(index: Index, last_number: int = 0) -> None:
    """Remove all that an outdated index says about segments, except which of their numbers are used.

    Records, references and the files themselves stay. The caller must `rebuild` the places of the chunks afterwards.

    last_number: the highest segment number known from outside this index.
    """
    batch = index.batch()
    batch.put("node", LAST_SEGMENT_KEY, b"%d" % max(last_segment(index), last_number))
    index.apply(batch)
    ends = takewhile(lambda row: row[0].startswith(_INDEXED), index.scan("node", _INDEXED))
    samples = takewhile(lambda row: row[0].startswith(SAMPLED), index.scan("node", SAMPLED))
    sums = takewhile(lambda row: row[0].startswith(BLOCKS), index.scan("node", BLOCKS))
    stale: dict[str, Iterator[tuple[bytes, bytes]]] = {
        "node": chain(ends, samples, sums),
        "quarantine": index.scan("quarantine", b""),
        "chunks": index.scan_in_bulk("chunks", b""),
    }
    for family, rows in stale.items():
        while page := list(islice(rows, _RECOVERY_BATCH)):
            batch = index.batch()
            trees = TreeWrites(index)
            for key, _ in page:
                batch.delete(family, key)
                if family == "chunks":
                    trees.set_chunk(key, is_here=False)
            trees.write_to(batch)
            index.apply(batch)
    index.sync()


def _open_synced(segments: SegmentMedium, number: int) -> SegmentFile:
    """Open a segment and sync it. Raises StoreError.

    Its last entries may be in the page cache only. They must be durable before they are indexed, because the next put
    of an indexed chunk is confirmed without another copy.
    """
    try:
        file = segments.open(number)
        file.sync()
    except OSError as error:
        raise translate(error, f"sync segment {number}") from error
    return file


def rebuild(index: Index, segments: SegmentMedium) -> int:
    """Index all entries of all segments. Return their number."""
    count = 0
    for number in segments.numbers():
        entries = scan_segment(_open_synced(segments, number), number, 0)
        # If the file was replaced by another with the same number, the index has seen none of its entries.
        known_end = indexed_end(index, number) if _is_known(index, segments, number) else 0
        count += _index_entries(index, number, entries, segments.size_bytes(number), known_end)
    return count


def _is_known(index: Index, segments: SegmentMedium, number: int) -> bool:
    """Return whether a segment's indexed end fits its file, which suggests that this file was the one indexed."""
    with closing(_open_synced(segments, number)) as file:
        return _is_between_entries(file, number, indexed_end(index, number))


def _index_entries(index: Index, number: int, entries: Iterator[FoundEntry], end: int, known_end: int = 0) -> int:
    """Durably index entries of a segment, and return their number.

    Each gets a reference that is queued for garbage collection, which finds out whether it is still in use.

    end: the segment's new indexed end.
    known_end: the offset up to which the index has seen these entries before.
    """
    batch = index.batch()
    trees = TreeWrites(index)
    count = 0
    if not has_commits(index):
        # The index is newer than the segment, so it lacks the records that use these chunks. Tell garbage collection
        # that records are missing, or it could take the chunks for unused.
        batch.put("node", GAP_FACT.encode(), Gap.OPEN.encode())
    for entry in entries:
        chunk_id = entry.header.chunk_id
        row = chunk_id + entry.header.upload_id
        batch.put_chunk(chunk_id, entry.place)
        if entry.sums is not None:
            store_sums(batch, chunk_id, entry.sums)
        batch.delete("quarantine", chunk_id)
        trees.set_chunk(chunk_id, is_here=True)
        is_deleted = entry.place.end <= known_end and _was_released(index, row)
        batch.put("references", row, encode_reference(entry.key, 0 if is_deleted else GUESSED_MS))
        enqueue(batch, row)
        count += 1
        if count % _RECOVERY_BATCH == 0:
            trees.write_to(batch)
            index.apply(batch)
            batch = index.batch()
            trees = TreeWrites(index)
    trees.write_to(batch)
    batch.put("node", indexed_key(number), b"%d" % end)
    index.apply(batch)
    index.sync()
    return count


def has_commits(index: Index) -> bool:
    """Return whether a node has ever committed a record or a fact to an index (`progress`). Raises StoreError."""
    prefix = b"run:"
    first = next(index.scan("node", prefix), None)
    return first is not None and first[0].startswith(prefix)


def _was_released(index: Index, row: bytes) -> bool:
    """Return whether a reference that this index once had was released by a delete, or dropped by collection."""
    reference = reference_in(row, index.get("references", row))
    return reference is None or reference.has_ended


def scan_segment(file: SegmentFile, number: int, start: int) -> Iterator[FoundEntry]:
    """Yield all valid entries of a segment from offset `start` on, then close the file."""
    try:
        offset: int | None = start
        while offset is not None:
            entry = _entry_at(file, number, offset)
            if entry is None:
                offset = _next_magic(file, offset + 1)
            else:
                yield entry
                offset = entry.place.offset + entry.place.size_bytes
    finally:
        file.close()


def _entry_at(file: SegmentFile, number: int, offset: int) -> FoundEntry | None:
    """Return the entry at an offset with its block checksums, None unless header and body are intact."""
    entry = unverified_entry_at(file, number, offset)
    if entry is None or (body := read_chunk_at(file, entry.header.chunk_id, entry.place)) is None:
        return None
    return entry._replace(sums=sums_to_store(body))


def unverified_entry_at(file: SegmentFile, number: int, offset: int) -> FoundEntry | None:
    """Return the entry at an offset if its header is intact, whatever its body is. Raises OSError."""
    try:
        header = decode_entry_header(_read(file, ENTRY_HEADER_SIZE_BYTES, offset))
    except RemoteProtocolError:
        return None
    rest = _read(file, header.key_size_bytes + FRAME_HEADER_SIZE_BYTES_MAX, offset + ENTRY_HEADER_SIZE_BYTES)
    key = rest[: header.key_size_bytes]
    frame_header = rest[header.key_size_bytes :]
    if not is_intact(header, key) or header.body_size_bytes > BODY_SIZE_BYTES_MAX:
        return None
    plain_size_bytes = stated_size_bytes(frame_header) if header.is_compressed else None
    if header.is_compressed and plain_size_bytes is None:
        return None
    place = ChunkPlace(number, offset + header.body_offset, header.body_size_bytes, plain_size_bytes)
    return FoundEntry(header, key, place)


def read_chunk_at(file: SegmentFile, chunk_id: bytes, place: ChunkPlace) -> bytes | None:
    """Return the plain chunk at a place of a segment, None if it is damaged. Raises OSError."""
    body = _read(file, place.size_bytes, place.offset)
    if place.is_compressed:
        body = bytes(decompress(body, place.chunk_size_bytes))
    return body if checked_id(chunk_id, body) == chunk_id else None


def _next_magic(file: SegmentFile, offset: int) -> int | None:
    """Return the next offset, from `offset` on, where an entry could begin; None at the end of the file."""
    while piece := _read(file, _SEARCH_SIZE_BYTES, offset):
        found = piece.find(MAGIC)
        if found >= 0:
            return offset + found
        if len(piece) < len(MAGIC):
            return None
        # Let the reads overlap, in case the magic bytes lie across their boundary.
        offset += len(piece) - len(MAGIC) + 1
    return None


def _read(file: SegmentFile, size_bytes: int, offset: int) -> bytes:
    """Return `size_bytes` from an offset, fewer at the end of the file.

    Bad sectors are read as zeros, so that a scan continues behind them.
    """
    data = bytearray(size_bytes)
    view = memoryview(data)
    filled = 0
    while filled < size_bytes:
        read_bytes = _read_once(file, view[filled:], offset + filled)
        if read_bytes is None:
            # The error may be transient, or belong to a later page.
            rest_of_page_bytes = PAGE_SIZE_BYTES - (offset + filled) % PAGE_SIZE_BYTES
            page = view[filled : filled + rest_of_page_bytes]
            read_bytes = _read_once(file, page, offset + filled)
            if read_bytes is None:
                read_bytes = len(page)
        if not read_bytes:
            break
        filled += read_bytes
    return bytes(view[:filled])


def _read_once(file: SegmentFile, room: memoryview, offset: int) -> int | None:
    """Return the number of bytes read, None if the disk reports damage."""
    try:
        return file.read_into(room, offset)
    except OSError as error:
        if error.errno not in DAMAGE_ERRNOS:
            raise
        return None
