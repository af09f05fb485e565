"""Loads the chunks that downloads are about to read into the page cache, in long runs.

Problem: a download reads a slice at a time, and between two of them the head of a hard disk leaves for other clients.

Rule: the ranges of one request are loaded in the order of the disk, one request after the other. The queue is here and
not at the device, where syncs and small reads would wait behind it. A read does not wait for its turn: it loads the
range that was asked of its chunk itself. Nothing is verified, and errors are left for the read to find.

A disk that has proved fast is simply read. Advice fills the page cache with single pages, where a read gets large
folios, from which every later download copies a quarter faster.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from dynafs.errors import StoreError
from dynafs.storage.disk import ChunkPlace, Disk, NotCached
from dynafs.storage.row_loader import RowLoader
from dynafs.storage.segments import SegmentFiles
from dynafs.wire.messages.chunks import PieceRange

#: Ranges that may wait; further requests are ignored.
WAITING_MAX = 1024
#: A disk is slow if most loads take longer than a short seek and their bytes at a rate that no hard disk reaches.
SEEK_S = 0.002
FAST_BYTES_PER_S = 300e6
#: Weight of the newest load in the share of slow ones.
NEWEST_WEIGHT = 0.25
#: After this many loads, a disk that does not count as slow is fast.
JUDGED_COUNT = 8


class ChunkLoader:
    """The prefetching of one store."""

    def __init__(self, disk: Disk, segments: SegmentFiles, rows: RowLoader) -> None:
        self._disk = disk
        self._segments = segments
        self._rows = rows
        self._loop = asyncio.get_running_loop()
        self._turn = asyncio.Lock()
        #: {piece id: what is to be loaded of it}, and the loads that have begun
        self._waiting: dict[bytes, ChunkPlace] = {}
        self._loading: dict[bytes, asyncio.Task[None]] = {}
        self._slow_share = 0.0
        self._load_count = 0

    def is_disk_slow(self) -> bool:
        """See the port."""
        return self._slow_share > 0.5

    def is_disk_fast(self) -> bool:
        """Return whether enough loads have shown that the disk is not slow."""
        return self._load_count >= JUDGED_COUNT and not self.is_disk_slow()

    def is_cold(self, wanted: PieceRange) -> bool | None:
        """See the port."""
        try:
            place = self._disk.index.chunk(wanted.piece_id, cached_only=True)
        except (NotCached, StoreError):
            return True
        return None if place is None else not self._segments.is_cached(_stored_part(place, wanted))

    def is_pending(self, piece_id: bytes) -> bool:
        """Return whether a piece is to be loaded, or being loaded."""
        return piece_id in self._waiting or piece_id in self._loading

    async def prefetch(self, ranges: Sequence[PieceRange]) -> None:
        """See the port."""
        if not (parts := await self._cold_parts(ranges)) or len(self._waiting) >= WAITING_MAX:
            return
        self._waiting |= parts
        try:
            async with self._turn:
                for piece_id in sorted(parts, key=lambda one: parts[one][:2]):
                    await self.load_now(piece_id)
        finally:
            for piece_id in parts:
                self._waiting.pop(piece_id, None)

    async def _cold_parts(self, ranges: Sequence[PieceRange]) -> dict[bytes, ChunkPlace]:
        parts = {}
        cold = [one for one in ranges if self.is_cold(one)]
        if (loading := self._rows.load(("chunks", one.piece_id) for one in cold)) is not None:
            await loading
        for wanted in cold:
            with suppress(NotCached):
                if (place := self._disk.index.chunk(wanted.piece_id, cached_only=True)) is not None:
                    parts[wanted.piece_id] = _stored_part(place, wanted)
        return parts

    async def load_now(self, piece_id: bytes) -> None:
        """Return when what was asked of a piece is loaded, if anything was."""
        if (part := self._waiting.pop(piece_id, None)) is not None and piece_id not in self._loading:
            self._loading[piece_id] = asyncio.create_task(self._load(piece_id, part))
        if (load := self._loading.get(piece_id)) is not None:
            await asyncio.shield(load)

    async def _load(self, piece_id: bytes, part: ChunkPlace) -> None:
        began_s = self._loop.time()
        is_fast = self.is_disk_fast()
        try:
            await self._disk.read(self._segments.read_through if is_fast else self._segments.load, part)
        finally:
            del self._loading[piece_id]
        self._load_count += 1
        is_slow = self._loop.time() - began_s > SEEK_S + part.size_bytes / FAST_BYTES_PER_S
        self._slow_share += NEWEST_WEIGHT * ((1.0 if is_slow else 0.0) - self._slow_share)

    async def close(self) -> None:
        """Drop what waits, and let the running loads end."""
        self._waiting.clear()
        await asyncio.gather(*self._loading.values())


def _stored_part(place: ChunkPlace, wanted: PieceRange) -> ChunkPlace:
    """Return where a range is stored. Only the frames of a compressed chunk could tell, so it is all of that."""
    start = wanted.start
    stop = min(wanted.stop, place.size_bytes)
    if place.is_compressed or start >= stop:
        return place
    return ChunkPlace(place.segment, place.offset + start, stop - start)
