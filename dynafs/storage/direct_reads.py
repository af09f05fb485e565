"""Reads the chunks of a first download with direct I/O, past the page cache.

Problem: allocating pages for a chunk and copying it out of them costs more than reading and verifying it. A restore
never uses those pages again.

Rule: on a disk that has proved fast, a large download reads an uncached range straight into the buffer that it sends.
The range is remembered, so that its next download goes through the page cache, and later ones find it there. Anything
unusual, such as damage, is left to `ChunkReader`.
"""

from collections import OrderedDict
from contextlib import suppress

from dynafs.errors import StoreError
from dynafs.storage.chunk_checksums import is_large, stored_sums
from dynafs.storage.disk import Disk, NotCached
from dynafs.storage.prefetch import ChunkLoader
from dynafs.wire.fragments import checked_id
from dynafs.wire.messages.chunks import PieceRange

#: The number of remembered ranges. With default chunks they stand for 16 GiB, and take about 1 MiB.
REMEMBERED_MAX = 4096


class DirectReader:
    """The direct reads of one store."""

    def __init__(self, disk: Disk, loader: ChunkLoader) -> None:
        self._disk = disk
        self._loader = loader
        #: (chunk id, stop) of recent reads, oldest first
        self._remembered = OrderedDict[tuple[bytes, int], None]()

    def suits(self, wanted: PieceRange) -> bool:
        """Return whether a range should be read with `read`, as far as is known without the disk."""
        if not self._disk.segments.has_direct_reads or not self._loader.is_disk_fast():
            return False
        if (wanted.piece_id, wanted.stop) in self._remembered or self._loader.is_pending(wanted.piece_id):
            return False
        with suppress(NotCached, StoreError):
            place = self._disk.index.chunk(wanted.piece_id, cached_only=True)
            if place is None or place.is_compressed:
                return False
        return bool(self._loader.is_cold(wanted))

    async def read(self, wanted: PieceRange) -> memoryview | None:
        """Return the verified bytes of a range, or None if it takes an ordinary read."""
        self._remembered[wanted.piece_id, wanted.stop] = None
        if len(self._remembered) > REMEMBERED_MAX:
            self._remembered.popitem(last=False)
        with suppress(OSError, StoreError):
            return await self._disk.read(self._read_verified, wanted)
        return None

    def _read_verified(self, wanted: PieceRange) -> memoryview | None:
        """Read a range in a disk thread. Verify it by its stored checksums, or by the hash of a small chunk."""
        chunk_id, start, stop = wanted
        place = self._disk.index.chunk(chunk_id)
        if place is None or place.is_compressed:
            return None

        def read(begin: int, end: int) -> memoryview | None:
            return self._disk.segments.read_directly(place.segment, place.offset + begin, end - begin)

        if is_large(place):
            sums = stored_sums(self._disk.index, chunk_id)
            return None if sums is None else sums.read_range(start, stop, read)
        body = read(0, place.size_bytes)
        return body[start:stop] if body and checked_id(chunk_id, body) == chunk_id else None
