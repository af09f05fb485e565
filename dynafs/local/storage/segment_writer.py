"""Appends chunks to a segment file, and starts the next file when that is full or has failed.

Each chunk is written as an "entry": a header and a body. Only the thread that commits chunks may use a writer.
"""

from collections.abc import Callable
from contextlib import suppress

from dynafs.local.ports import Body
from dynafs.local.storage.disk import ChunkPlace, SegmentFile, SegmentMedium
from dynafs.local.storage.os_errors import translate

#: Bodies from this size on, and data appended together with them, are evicted from the page cache after the write.
EVICTED_SIZE_BYTES_MIN = 128 << 10
#: Entries after which a segment is full, however small they are: compaction holds a list of them in memory.
ENTRIES_MAX = 65_536

Entries = list[tuple[bytes, Body]]


class SegmentWriter:
    """Writes one segment at a time.

    number: the number of the latest segment.
    offset: where its next entry begins.
    """

    def __init__(
        self,
        medium: SegmentMedium,
        size_bytes_max: int,
        next_number: Callable[[], int],
        on_closed: Callable[[int], None],
        preallocated_size_bytes: int = 0,
    ) -> None:
        """Create the writer. Its first append creates a file.

        next_number: returns an unused segment number.
        on_closed: called with each number that this writer is done with, whether or not its file exists.
        preallocated_size_bytes: how much space to allocate ahead of the writes.
        """
        self._medium = medium
        self._size_bytes_max = size_bytes_max
        self._next_number = next_number
        self._on_closed = on_closed
        self._preallocated_size_bytes = preallocated_size_bytes
        self._file: SegmentFile | None = None
        self.number = 0
        self.offset = 0
        self._entries = 0
        #: end of the preallocated space in the current segment
        self._preallocated_end = 0
        #: whether the disk has granted that space
        self._is_granted = False
        #: start of the unsynced data in the current segment
        self._synced_end = 0
        #: whether to evict that data after its sync
        self._is_large = False
        #: start of the entries that were appended last
        self.last_append_start = 0
        #: called when someone else has changed a file
        self.on_changed: Callable[[], object] = lambda: None

    @property
    def is_open(self) -> bool:
        """Whether segment `number` can still grow."""
        return self._file is not None

    def unused_bytes(self) -> int:
        """Return the preallocated space after the last entry. Any thread may ask."""
        return max(self._preallocated_end - self.offset, 0) if self._is_granted else 0

    def append(self, entries: Entries, more: Callable[[], Entries] | None = None) -> list[ChunkPlace]:
        """Append (header, body) entries and return the places of the bodies. They are durable only after `sync`.

        After a failure, none of the entries count, and the next append starts a new segment.

        more: called after each write; returns the entries that have arrived meanwhile.
        """
        file = self._writable()
        places: list[ChunkPlace] = []
        self.last_append_start = self.offset
        end = self.offset
        try:
            while entries:
                start = end
                buffers: list[Body] = []
                for header, body in entries:
                    places.append(ChunkPlace(self.number, end + len(header), len(body)))
                    buffers += [header, body]
                    end += len(header) + len(body)
                self._preallocate(file, start, end)
                _write_all(file, buffers, start)
                entries = more() if more is not None and end < self._size_bytes_max else []
        except Exception as error:
            self._abandon()
            if isinstance(error, OSError):
                raise translate(error, "append to a segment") from error
            raise
        self.offset = end
        self._entries += len(places)
        self._is_large |= any(place.size_bytes >= EVICTED_SIZE_BYTES_MIN for place in places)
        return places

    def sync(self) -> None:
        """Make all appended data durable. Evict it from the page cache if it contains large bodies.

        Most large chunks are not read soon, and reads cache what they fetch (Swift also drops written data). Cached
        writes would displace chunks that are being read. They would also take fresh memory pages, which cost several
        times the copy itself on some hypervisors.
        """
        assert self._file is not None
        try:
            self._file.sync()
        except OSError as error:
            # After a failed fdatasync the kernel may have dropped the pages, so this file can no longer be trusted.
            # Pages that are still cached look right, and recovery would index them. So move `offset` back, which makes
            # `_abandon` cut off the last append.
            self.offset = self.last_append_start
            self._abandon()
            raise translate(error, "sync a segment") from error
        if self._is_large:
            with suppress(OSError):
                self._file.evict(self._synced_end, self.offset - self._synced_end)
        self._synced_end = self.offset
        self._is_large = False

    def release_preallocated(self) -> None:
        """Give back the space after the last entry. The next append preallocates again."""
        # Releasing sets the file's size to `offset`. If another program has shortened the file, that would fill it up
        # with zeros and hide the loss.
        if self._file is not None and self._is_whole():
            self._is_granted = False
            self._preallocated_end = self.offset
            with suppress(OSError):
                # Failing to release preallocated space is harmless, because the next start does not depend on it.
                self._file.release_preallocated(self.offset)

    def close(self) -> None:
        """Close the current segment permanently."""
        if (file := self._file) is not None:
            self.release_preallocated()
            self._on_closed(self.number)
            self._file = None
            self._is_granted = False
            file.close()

    def _is_whole(self) -> bool:
        """Return False if another program has removed or shortened the open file."""
        try:
            return self._medium.size_bytes(self.number) >= self.offset
        except OSError as error:
            return not isinstance(error, FileNotFoundError)

    def _writable(self) -> SegmentFile:
        """Return the segment to append to; a new one if the last is full or has failed."""
        if self._file is not None and self.offset < self._size_bytes_max and self._entries < ENTRIES_MAX:
            if self._is_whole():
                return self._file
            self.on_changed()
        self.close()
        self.offset = 0
        self._entries = 0
        self._preallocated_end = 0
        self._synced_end = 0
        self.number = self._next_number()
        self._is_large = False
        try:
            self._file = self._medium.create(self.number)
        except OSError as error:
            if isinstance(error, FileExistsError):
                # Another program has put a file with this number here.
                self.on_changed()
            else:
                self._on_closed(self.number)
            raise translate(error, "create a segment") from error
        return self._file

    def _preallocate(self, file: SegmentFile, start: int, end: int) -> None:
        if self._preallocated_size_bytes and end > self._preallocated_end:
            self._is_granted = False
            self._preallocated_end = end + self._preallocated_size_bytes
            with suppress(OSError):
                self._is_granted = file.preallocate(start, self._preallocated_end - start)

    def _abandon(self) -> None:
        """Close the segment after a failure. Remove it if it is empty, or each retry would leave a file behind.

        Only bytes after `offset` are discarded. They belong to the failed append, which was never indexed or confirmed:
        the caller keeps recovery from running meanwhile.
        """
        self.close()
        if not self.offset:
            with suppress(OSError):
                self._medium.remove(self.number)
            self._on_closed(self.number)


def _write_all(file: SegmentFile, buffers: list[Body], offset: int) -> None:
    """Write buffers one after the other at an offset, continuing after partial writes."""
    views = [memoryview(buffer).cast("B") for buffer in buffers if len(buffer)]
    while views:
        written = file.write(views, offset)
        offset += written
        while views and written >= len(views[0]):
            written -= len(views.pop(0))
        if written:
            views[0] = views[0][written:]
