"""Manages a store's segment files.

It tracks their sizes, caches open files, and reads the bytes at a "place" (segment, offset and size). One thread
writes; the event loop and other threads read.
"""

import threading
from collections import OrderedDict
from collections.abc import Callable
from contextlib import suppress
from mmap import PAGESIZE

from dynafs.core.wire.buffers import uncleared_buffer
from dynafs.core.wire.compression import decompress, decompress_range
from dynafs.local.storage.disk import ChunkPlace, SegmentFile, SegmentMedium
from dynafs.local.storage.os_errors import DAMAGE_ERRNOS, translate
from dynafs.local.storage.segment_writer import SegmentWriter

#: Space to preallocate at a time. Allocation at every sync would add a fifth to the time of a 1 MiB append.
PREALLOCATED_SIZE_BYTES = 32 << 20
#: `load` returns when all but this many bytes have arrived, so that the next load is queued before the disk is idle.
OVERLAP_BYTES = 512 << 10


class SegmentFiles:
    """The segments of one store. Those that exist when it opens are never appended to.

    Two are written at a time, so a higher number does not mean newer data.

    new: the writer for chunks that arrive.
    moved: the writer for chunks that compaction copies. Among new chunks, they would soon be rewritten again.
    """

    def __init__(
        self, medium: SegmentMedium, size_bytes_max: int, last_number: int = 0, reserve: Callable[[int], int] = int
    ) -> None:
        """Measure the existing segments, and release their preallocated space.

        last_number: the highest number that a removed segment may have had.
        reserve: durably notes a number as used, and returns the highest one ever noted. The default notes nothing.
        """
        self._medium = medium
        self._reserve = reserve
        #: {closed segment: its size}
        self._sizes: dict[int, int] = {}
        self._readers: OrderedDict[int, SegmentFile] = OrderedDict()
        self._readers_lock = threading.Lock()
        #: counts the calls of `_drop_reader`, so that `_reader` notices one that happens while it opens a file
        self._removals = 0
        #: keeps the requests of two loads from alternating at the device
        self._loading_lock = threading.Lock()
        numbers = medium.numbers()
        for number in numbers:
            self.measure(number)
            with suppress(OSError):
                # A writer releases this space when it closes, but the last process may have been killed.
                medium.release_preallocated(number)
        self.last_number = reserve(max([last_number, *numbers]))
        self.new = SegmentWriter(medium, size_bytes_max, self._next_number, self.measure, PREALLOCATED_SIZE_BYTES)
        self.moved = SegmentWriter(medium, size_bytes_max, self._next_number, self.measure)

    def _next_number(self) -> int:
        self.last_number = self._reserve(self.last_number + 1)
        assert self.last_number not in self._sizes, "an existing segment would be written again"
        return self.last_number

    def size_on_disk(self, number: int) -> int:
        """Return the size that a file has now, 0 if it is missing. Raises StoreError."""
        try:
            return self._medium.size_bytes(number)
        except FileNotFoundError:
            return 0
        except OSError as error:
            raise translate(error, "examine a segment") from error

    def has_grown(self, number: int) -> bool:
        """Return whether someone else has added to a file, or brought it back. Raises StoreError."""
        return number not in self.open_numbers() and self.size_on_disk(number) > self._sizes.get(number, 0)

    def add(self, number: int, size_bytes: int) -> None:
        """Register a file that has grown or was put back, with the size up to which it is indexed."""
        self._sizes[number] = size_bytes
        self.last_number = self._reserve(max(self.last_number, number))

    def reopen(self, number: int) -> None:
        """Read from the file that has a segment's name now, if there is one. Blocks, and raises StoreError."""
        if self.size_on_disk(number):
            self._drop_reader(number)

    def measure(self, number: int) -> None:
        """Note the size of a closed segment."""
        try:
            self._sizes[number] = self._medium.size_bytes(number)
        except FileNotFoundError:
            self._sizes.pop(number, None)
        except OSError:
            # Compaction measures a segment again before it rewrites it.
            self._sizes.setdefault(number, 0)

    def open_numbers(self) -> set[int]:
        """Return the segments that can still grow."""
        return {writer.number for writer in (self.new, self.moved) if writer.is_open}

    def sizes_bytes(self) -> dict[int, int]:
        """Return {segment: size in bytes}."""
        return self._sizes | {writer.number: writer.offset for writer in (self.new, self.moved) if writer.is_open}

    def is_shared(self, number: int) -> bool:
        """Return whether a segment's file has a second name. Raises StoreError."""
        try:
            return self._medium.is_shared(number)
        except OSError as error:
            raise translate(error, "examine a segment") from error

    def close_segment(self, number: int) -> None:
        """Continue in a new segment if this is an open one."""
        for writer in (self.new, self.moved):
            if writer.number == number:
                writer.close()

    def truncate(self, number: int, size_bytes: int) -> int:
        """Free the unused end of a closed segment and return its new size. Raises StoreError.

        The caller must know that no durable index row points into that part (`ChunkTable._truncate`).
        """
        assert number not in self.open_numbers()
        try:
            self._medium.truncate(number, size_bytes)
            self._sizes[number] = self._medium.size_bytes(number)
        except OSError as error:
            raise translate(error, "truncate a segment") from error
        return self._sizes[number]

    def remove(self, number: int) -> None:
        """Remove an unused segment; running reads can finish. Raises StoreFailed.

        The caller must know that no durable index row points into it (`ChunkTable._remove`).
        """
        assert number not in self.open_numbers()
        try:
            self._medium.remove(number)
        except OSError as error:
            raise translate(error, "remove a segment") from error
        finally:
            self.measure(number)
            self._drop_reader(number)

    def _drop_reader(self, number: int) -> None:
        with self._readers_lock:
            self._removals += 1
            reader = self._readers.pop(number, None)
        del reader  # outside the lock: closing a removed file frees its blocks

    def read(self, place: ChunkPlace, *, cached_only: bool = False) -> bytearray | None:
        """Return a body's bytes, unverified. With cached_only, return None if they are not all in the page cache.

        Raises StoreFailed. The result is short if the segment ends early, and empty if the segment does not exist.
        """
        body = uncleared_buffer(place.size_bytes)
        view = memoryview(body)
        filled = 0
        try:
            reader = self._reader(place.segment, cached_only=cached_only)
            while filled < place.size_bytes:
                got = reader.read_into(view[filled:], place.offset + filled, cached_only=cached_only)
                if got == 0:
                    return None if cached_only else body[:filled]
                filled += got
        except FileNotFoundError:
            return bytearray()
        except OSError as error:
            if cached_only:
                return None
            with self._readers_lock:
                # The descriptor may stay unusable when the device is back.
                self._readers.pop(place.segment, None)
            if error.errno in DAMAGE_ERRNOS:
                # A bad sector is damage like a flipped bit: the copy has to be replaced.
                return body[:filled]
            raise translate(error, f"read segment {place.segment}") from error
        return body

    def read_uncompressed(self, place: ChunkPlace) -> bytearray:
        """Return the bytes at a place, decompressed if necessary, but unverified.

        The result may be short if they are damaged. Blocks, and raises StoreFailed.
        """
        body = self.read(place)
        assert body is not None
        return decompress(body, place.chunk_size_bytes) if place.is_compressed else body

    def read_part(self, place: ChunkPlace, start: int, stop: int) -> bytearray:
        """Return a chunk's plain bytes from start to stop (exclusive), like `read_uncompressed`.

        The result is empty for a chunk that is compressed as a single frame, which can only be read whole.
        """

        def read(begin: int, end: int) -> bytearray:
            # A damaged table of frames can ask for anything.
            size_bytes = max(min(end, place.size_bytes) - begin, 0)
            return self.read_uncompressed(ChunkPlace(place.segment, place.offset + begin, size_bytes))

        return decompress_range(read, place.chunk_size_bytes, start, stop) if place.is_compressed else read(start, stop)

    def is_cached(self, place: ChunkPlace) -> bool:
        """Return whether the end of a place is in the page cache, and so probably all of it."""
        try:
            # Test one page before the end. The last page may be cached only because the next entry begins in it.
            offset = place.offset + max(place.size_bytes - PAGESIZE, 0)
            return self._reader(place.segment, cached_only=True).is_cached(offset)
        except OSError:
            return False

    def load(self, place: ChunkPlace) -> None:
        """Load a place into the page cache.

        It blocks only until most of it is there, so that the next load follows without a pause.
        """
        with suppress(OSError):
            reader = self._reader(place.segment)
            with self._loading_lock:
                reader.start_reading(place.offset, place.size_bytes)
            # Reading one byte waits until the load has got that far.
            reader.read_into(memoryview(bytearray(1)), place.offset + max(place.size_bytes - OVERLAP_BYTES, 0))

    def read_through(self, place: ChunkPlace) -> None:
        """Load a place into the page cache by reading it. Blocks."""
        with suppress(OSError):
            self._reader(place.segment).read_through(place.offset, place.size_bytes)

    def _reader(self, number: int, *, cached_only: bool = False) -> SegmentFile:
        """Return a segment's open file, from an LRU cache if possible.

        cached_only: raise BlockingIOError instead of opening a file that may need the disk.
        """
        with self._readers_lock:
            if (reader := self._readers.get(number)) is not None:
                self._readers.move_to_end(number)
                return reader
            removals = self._removals
        # Opening may read the directory and the inode, so it holds neither the event loop nor the lock.
        if cached_only and number not in self.open_numbers():
            raise BlockingIOError
        reader = self._medium.open(number)
        with self._readers_lock:
            # Do not cache a file that may have been removed meanwhile: its space is not freed while it is open.
            if removals == self._removals:
                self._readers[number] = reader
            if len(self._readers) > self._medium.open_files_max:
                self._readers.popitem(last=False)
        return reader

    def close(self) -> None:
        """Close all files."""
        self.new.close()
        self.moved.close()
        with self._readers_lock:
            self._readers.clear()
