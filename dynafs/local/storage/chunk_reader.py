"""Reads and verifies the chunks on this node's disk, the last step of a GET.

Chunks lie in large segment files, and the index has the place (segment, offset, size) of each. A read is verified by
the chunk's id, which is its hash, or more cheaply by checksums of its blocks ("sums", see `chunk_checksums`). The index
stores the sums of large chunks; others have them only in memory, after a read. A replica that does not match its hash
is quarantined: it no longer counts as present, but is kept in case it can be read later. Erasure-coded fragments are
read in the same way, but a checksum in their trailer takes the place of the hash (`checked_id`).

Methods that end in `_now` run in the event loop and use what is cached. If they return None, the caller falls back to
`read_chunk` or `read_range`, which can wait for the disk.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from weakref import WeakValueDictionary

from dynafs.core.wire.buffers import own_buffer
from dynafs.core.wire.fragments import checked_id
from dynafs.errors import ChunkCorrupt, ChunkMissing, StoreError
from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.ports.rows import CachedRange, ColdRange
from dynafs.local.storage.chunk_checksums import (
    BlockSums,
    ChunkChecksums,
    is_large,
    stored_sums,
    sums_to_keep,
    sums_to_store,
)
from dynafs.local.storage.chunk_writes import ChunkWrite, Move, MoveChunks, Quarantine
from dynafs.local.storage.disk import ChunkPlace, Disk, NotCached
from dynafs.local.storage.prefetch import ChunkLoader
from dynafs.local.storage.segments import SegmentFiles
from dynafs.local.storage.watermarks import Watermarks

log = get_logger()

#: A bad sector can block a thread for many seconds. After a slow read, a quarantined replica is left alone for a while.
REREAD_SLOW_S = 1.0
REREAD_PAUSE_S = 10.0
#: A read that misses the page cache still allocates the pages and starts the disk. From this size on, check
#: first whether the range is cached.
PROBED_SIZE_BYTES_MIN = 256 << 10


class ChunkReader:
    """Reads chunks and ranges of them."""

    def __init__(
        self,
        disk: Disk,
        segments: SegmentFiles,
        loader: ChunkLoader,
        marks: Watermarks,
        submit: Callable[[ChunkWrite], asyncio.Future[None]],
    ) -> None:
        """Create the reader.

        loader: prefetches chunks into the page cache.
        marks: the watermarks, which tell whether the disk has room to restore a chunk.
        submit: queues a write for the next group commit, and returns its future.
        """
        self._disk = disk
        self._index = disk.index
        self._segments = segments
        self._marks = marks
        self._submit = submit
        self._loop = asyncio.get_running_loop()
        self._loader = loader
        self._checksums = ChunkChecksums()
        #: called once a replica is in quarantine
        self.on_damage: Callable[[], None] = lambda: None
        #: quarantined chunks that are left alone for now, because their last read was slow or did not finish
        self._slow: set[bytes] = set()
        #: {chunk id: a lock that is held while it is read whole for a range}
        self._hashing = WeakValueDictionary[bytes, asyncio.Lock]()

    def read_chunk_now(self, chunk_id: bytes) -> bytearray | None:
        """Return the verified chunk if it is uncompressed and in the page cache, otherwise None.

        Raises ChunkMissing, ChunkCorrupt.
        """
        try:
            place = self._index.chunk(chunk_id, cached_only=True)
        except NotCached:
            return None
        if place is None:
            # This raises ChunkMissing unless there is a quarantined replica for `read_chunk` to try.
            self._quarantined_place(chunk_id)
            return None
        body = self._read_cached(place)
        if body is None:
            return None
        sums = self._sums_now(chunk_id, place)
        if sums and sums.matches(body):
            return body
        self._checksums.add(chunk_id, self._verified(chunk_id, place, body))
        return body

    def read_range_now(self, chunk_id: bytes, start: int, stop: int) -> memoryview | None:
        """Return a range of a chunk if it is cached and block checksums verify it, otherwise None."""
        # Leave a pending prefetch alone: even a non-blocking read would make the disk seek, for this range only.
        place = None if self._loader.is_pending(chunk_id) else self._uncompressed_place_now(chunk_id)
        if place is None:
            return None
        sums = self._sums_now(chunk_id, place)
        if sums is None:
            return None
        if stop - start >= PROBED_SIZE_BYTES_MIN and not self._segments.is_cached(_part_of(place, start, stop)):
            return None
        return self._read_cached_blocks(place, sums, start, stop)

    def cached_range(self, chunk_id: bytes, start: int, stop: int) -> CachedRange | None:
        """Return a handle with which another thread can read and verify a range of a chunk.

        The handle is a ColdRange if the bytes may not be in the page cache; its `load` completes a pending prefetch, if
        there is one. The result is None if the chunk is missing or compressed, its place is not cached, or it is large
        and has no cached checksums.
        """
        place = self._uncompressed_place_now(chunk_id)
        if place is None:
            return None
        sums = self._sums_now(chunk_id, place)
        if sums is not None:
            read = partial(self._read_cached_blocks, place, sums)
        elif is_large(place):
            return None
        else:
            read = partial(self._hash_cached, chunk_id, place)
        part = _part_of(place, start, stop)
        if not self._loader.is_pending(chunk_id) and self._segments.is_cached(part):
            return CachedRange(read, start, stop)
        cold = ColdRange(read, start, stop)
        cold.load = partial(self._loader.load_now, chunk_id)
        return cold

    def _uncompressed_place_now(self, chunk_id: bytes) -> ChunkPlace | None:
        """Return a chunk's place, or None if it is missing or compressed, or its index row is not cached."""
        try:
            place = self._index.chunk(chunk_id, cached_only=True)
        except NotCached:
            return None
        return None if place is None or place.is_compressed else place

    def _hash_cached(self, chunk_id: bytes, place: ChunkPlace, start: int, stop: int) -> memoryview | None:
        """Verify a small chunk by its hash and return a range of it, or None if it is uncached or damaged.

        Block checksums are kept for later reads. Any thread may call this.
        """
        body = self._read_cached(place)
        if body is None or checked_id(chunk_id, body) != chunk_id:
            return None
        self._loop.call_soon_threadsafe(self._checksums.keep, chunk_id, sums_to_keep(body))
        return memoryview(body)[start:stop]

    def _read_cached_blocks(self, place: ChunkPlace, sums: BlockSums, start: int, stop: int) -> memoryview | None:
        """Return a range from the page cache, or None if it is not there or fails its checksums."""

        def read(begin: int, end: int) -> bytearray | None:
            return self._segments.read(_part_of(place, begin, end), cached_only=True)

        return sums.read_range(start, stop, read)

    def _sums_now(self, chunk_id: bytes, place: ChunkPlace) -> BlockSums | None:
        """Return a chunk's block checksums if they are available without reading the disk."""
        known = self._checksums.find(chunk_id)
        return stored_sums(self._index, chunk_id, cached_only=True) if known is None and is_large(place) else known

    async def read_range(self, chunk_id: bytes, start: int, stop: int) -> bytearray:
        """Return a chunk's verified bytes from start to stop (exclusive).

        Raises ChunkMissing, ChunkCorrupt, StoreFailed.
        """
        await self._loader.load_now(chunk_id)
        place = self._index.chunk(chunk_id)
        sums_before = self._checksums.find(chunk_id)
        if place is not None:
            part = await self._read_blocks(chunk_id, place, start, stop)
            if part:
                return part
        if place is None or place.is_compressed:
            body = await self.read_chunk(chunk_id)
            return body[start:stop]
        # A download asks for several slices at once. One of them hashes the chunk, and leaves checksums for the others.
        async with self._hashing.setdefault(chunk_id, asyncio.Lock()):
            has_new_sums = self._checksums.find(chunk_id) is not sums_before
            if has_new_sums:
                part = await self._read_blocks(chunk_id, place, start, stop)
                if part:
                    return part
            body = await self.read_chunk(chunk_id)
            self._checksums.add(chunk_id, body)
            return body[start:stop]

    async def _read_blocks(self, chunk_id: bytes, place: ChunkPlace, start: int, stop: int) -> bytearray | None:
        """Read a range in a disk thread. Return None if there are no block checksums, or they do not match."""
        known = self._checksums.find(chunk_id)

        def read() -> bytearray | None:
            sums = known or stored_sums(self._index, chunk_id)
            part = sums.read_range(start, stop, partial(self._segments.read_part, place)) if sums else None
            return None if part is None else own_buffer(part)

        if known or is_large(place):
            return await self._disk.read(read)
        return None

    async def read_chunk(self, chunk_id: bytes) -> bytearray:
        """Return a whole chunk, verified by its hash. A damaged replica is quarantined.

        Raises ChunkMissing, ChunkCorrupt, StoreFailed.
        """
        while (place := self._index.chunk(chunk_id)) is not None:
            # Hashing a large chunk takes too long for the event loop.
            body = None if is_large(place) else self._read_cached(place)
            if body is None:
                hashed = await self._disk.read(self._read_and_hash, chunk_id, place)
                body, actual_id = hashed
                if actual_id == chunk_id:
                    return body
            if len(body) == place.chunk_size_bytes or self._index.chunk(chunk_id) == place:
                return self._verified(chunk_id, place, body)
            # Compaction has moved the chunk and removed its old segment in the meantime.
        return await self._read_quarantined(chunk_id)

    def _read_and_hash(self, chunk_id: bytes, place: ChunkPlace) -> tuple[bytearray, bytes]:
        body = self._segments.read_uncompressed(place)
        return body, checked_id(chunk_id, body)

    def _read_cached(self, place: ChunkPlace) -> bytearray | None:
        """Return a chunk's unverified bytes if it is uncompressed and in the page cache, otherwise None."""
        # Decompression takes too long for the event loop.
        return None if place.is_compressed else self._segments.read(place, cached_only=True)

    async def _read_quarantined(self, chunk_id: bytes) -> bytearray:
        """Read a quarantined replica again, and restore it if it is intact.

        The error may have been transient, and this may be the only replica.

        Raises ChunkMissing if there is none to try, or it is still damaged.
        """
        place = self._quarantined_place(chunk_id)
        began_s = self._loop.time()
        body = None
        try:
            body = await self._disk.read(self._read_anew, place)
        finally:
            # Without a body, the read was cancelled because a peer was faster, or has failed.
            if body is None or self._loop.time() - began_s > REREAD_SLOW_S:
                self._slow.add(chunk_id)
                self._loop.call_later(REREAD_PAUSE_S, self._slow.discard, chunk_id)
        if checked_id(chunk_id, body) != chunk_id:
            raise _missing(chunk_id)
        with suppress(StoreError):  # A full disk still serves the chunk.
            self._marks.check_reserve()
            move = Move(chunk_id, place, body, sums=sums_to_store(body))
            await self._submit(MoveChunks(b"", self._loop.create_future(), [move]))
            log.info("chunk.restored", chunk=chunk_id.hex(), segment=place.segment)
        return body

    def _read_anew(self, place: ChunkPlace) -> bytearray:
        # An operator may have replaced the file by an intact copy.
        self._segments.reopen(place.segment)
        return self._segments.read_uncompressed(place)

    def _quarantined_place(self, chunk_id: bytes) -> ChunkPlace:
        """Return the place of a quarantined replica that may be read again.

        Raises ChunkMissing if there is none, or reads of it are paused.
        """
        # Another reader may just have restored the chunk.
        place = self._index.quarantined(chunk_id) or self._index.chunk(chunk_id)
        if place is None or chunk_id in self._slow:
            raise _missing(chunk_id)
        return place

    def _verified(self, chunk_id: bytes, place: ChunkPlace, body: bytearray) -> bytearray:
        """Return the body if it matches the chunk's id; otherwise quarantine the replica and raise ChunkCorrupt."""
        if len(body) == place.chunk_size_bytes and checked_id(chunk_id, body) == chunk_id:
            return body
        raise self.quarantine(chunk_id, place)

    def quarantine(self, chunk_id: bytes, place: ChunkPlace) -> ChunkCorrupt:
        """Stop serving a damaged replica, and return the error to raise."""
        metrics.chunks_quarantined.inc()
        log.warning("chunk.quarantined", chunk=chunk_id.hex(), segment=place.segment, offset_bytes=place.offset)
        # If the disk rejects this write, the next read of the replica detects the damage again.
        quarantined = self._submit(Quarantine(chunk_id, self._loop.create_future(), place))
        # So only retrieve the error, which keeps asyncio from logging it.
        quarantined.add_done_callback(lambda done: done.cancelled() or done.exception())
        quarantined.add_done_callback(lambda _: self.on_damage())
        return ChunkCorrupt(
            f"this node's replica of chunk {chunk_id.hex()} is damaged and was quarantined", chunk=chunk_id.hex()
        )


def _part_of(place: ChunkPlace, start: int, stop: int) -> ChunkPlace:
    return ChunkPlace(place.segment, place.offset + start, stop - start)


def _missing(chunk_id: bytes) -> ChunkMissing:
    return ChunkMissing(f"this node has no replica of chunk {chunk_id.hex()}", chunk=chunk_id.hex())
