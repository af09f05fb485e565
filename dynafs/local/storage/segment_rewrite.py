"""Reads segment files for compaction and scrubbing: finds live chunks, verifies them, and prepares copies to move.

All functions block, and none changes anything.
"""

from collections.abc import Sequence
from contextlib import closing

from dynafs.core.wire.compression import compress, decompress
from dynafs.core.wire.fragments import checked_id
from dynafs.errors import StoreError
from dynafs.local.ports import LiveChunks, StoredChunk
from dynafs.local.storage.chunk_checksums import sums_to_store
from dynafs.local.storage.chunk_writes import Move
from dynafs.local.storage.disk import ChunkPlace, Index, SegmentMedium
from dynafs.local.storage.index.scans import stored_chunk
from dynafs.local.storage.os_errors import translate
from dynafs.local.storage.recovery import unverified_entry_at
from dynafs.local.storage.segments import SegmentFiles

#: Chunks whose stored bytes are wrong.
Damaged = list[tuple[bytes, ChunkPlace]]


def follow_headers(index: Index, medium: SegmentMedium, segment: int) -> LiveChunks | None:
    """Walk through a closed segment from header to header, and return its live chunks.

    Return None if a damaged header or a torn end may hide some. Raises StoreError.
    """
    chunks = []
    size_bytes = 0
    offset = 0
    try:
        end = medium.size_bytes(segment)
        with closing(medium.open(segment)) as file:
            while offset < end:
                if (entry := unverified_entry_at(file, segment, offset)) is None:
                    return None
                place = index.chunk(entry.header.chunk_id)
                if place is not None and (place.segment, place.offset) == (segment, entry.place.offset):
                    chunks.append(stored_chunk(entry.header.chunk_id, place))
                    size_bytes += entry.header.size_bytes
                offset += entry.header.size_bytes
    except OSError as error:
        raise translate(error, f"read segment {segment}") from error
    return LiveChunks(chunks, size_bytes) if offset == end else None


def locate(index: Index, chunk_ids: Sequence[bytes]) -> list[StoredChunk | None]:
    """Return where each chunk is, None for one that is not stored here. Raises StoreError."""
    index.load("chunks", chunk_ids)
    located: list[StoredChunk | None] = []
    for chunk_id in chunk_ids:
        place = index.chunk(chunk_id)
        located.append(None if place is None else stored_chunk(chunk_id, place))
    return located


def is_intact_at(files: SegmentFiles, chunk: StoredChunk) -> bool:
    """Return whether a chunk can be read where it was listed."""
    plain_size_bytes = None if chunk.size_bytes == chunk.stored_bytes else chunk.size_bytes
    try:
        body = files.read_uncompressed(ChunkPlace(chunk.segment, chunk.offset, chunk.stored_bytes, plain_size_bytes))
    except StoreError:
        return False
    return checked_id(chunk.chunk_id, body) == chunk.chunk_id


def prepare_moves(
    index: Index, files: SegmentFiles, segment: int, chunk_ids: Sequence[bytes], *, is_compressing: bool
) -> tuple[list[Move], Damaged]:
    """Read those of the chunks that are still in a segment. Return (moves of intact ones, damaged ones).

    is_compressing: compress the plain chunks where that pays.
    Raises StoreError.
    """
    moves = []
    damaged = []
    index.load("chunks", chunk_ids)
    for chunk_id in chunk_ids:
        place = index.chunk(chunk_id)
        if place is None or place.segment != segment:
            continue
        stored = files.read(place)
        assert stored is not None
        plain = decompress(stored, place.chunk_size_bytes) if place.is_compressed else stored
        sums = sums_to_store(plain)
        if checked_id(chunk_id, plain) != chunk_id:
            damaged.append((chunk_id, place))
        elif is_compressing and not place.is_compressed and (frame := _proven_frame(stored)):
            moves.append(Move(chunk_id, place, frame, plain_size_bytes=len(stored), sums=sums))
        else:
            moves.append(Move(chunk_id, place, stored, place.plain_size_bytes, sums))
    return moves, damaged


def _proven_frame(body: bytearray) -> bytes | None:
    """Return the compressed body, or None if that saves too little or does not decompress to the original."""
    # All owners compress the same chunk with the same code, so a fault in it would destroy every copy.
    frame = compress(body)
    return frame if frame is not None and decompress(frame, len(body)) == body else None
