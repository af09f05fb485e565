"""Direct I/O, which bypasses the page cache, for large appends to a segment file.

Problem: a large body is evicted from the page cache as soon as it is durable. Allocating, filling, writing back and
freeing its pages then costs more than another copy of it.

Rule: the aligned middle of a large append is copied to one aligned buffer and written with O_DIRECT. Its unaligned ends
go through the page cache, so entries need no padding and no page is written both ways. The sync of the segment covers
both. On a file system that refuses direct I/O, everything goes through the page cache.
"""

import errno
import mmap
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from dynafs.core.wire.buffers import copy_into

#: Direct I/O needs aligned offsets, sizes and addresses. This is a multiple of the block size of nearly all devices.
ALIGNMENT_BYTES = mmap.PAGESIZE
#: Smallest body to write directly. A direct write waits for the device, in addition to the later sync. For a smaller
#: body, that costs more than it saves.
BODY_SIZE_BYTES_MIN = 512 << 10
#: Largest direct write.
BUFFER_SIZE_BYTES = 4 << 20


class DirectWriter:
    """A second descriptor of a file that is being written, for direct I/O. One thread uses it."""

    def __init__(self, path: Path) -> None:
        self._fd = -1
        self._buffer: mmap.mmap | None = None
        with suppress(OSError, AttributeError):  # the file system or the platform has no direct I/O
            self._fd = os.open(path, os.O_WRONLY | os.O_DIRECT | os.O_CLOEXEC)

    def suits(self, buffers: Sequence[memoryview]) -> bool:
        """Return whether these bytes are worth direct I/O, and the file system has not refused it."""
        return self._fd >= 0 and max(map(len, buffers)) >= BODY_SIZE_BYTES_MIN

    def write(self, buffers: Sequence[memoryview], offset: int) -> int:
        """Write as many whole pages of the buffers as one call takes. Return their size, or 0 if direct I/O is refused.

        Requires an aligned offset, and buffers that `suits` accepts.
        Raises OSError.
        """
        if self._buffer is None:
            self._buffer = _aligned_buffer()
        room = memoryview(self._buffer)
        filled = copy_into(room, first_bytes(buffers, BUFFER_SIZE_BYTES))
        try:
            return os.pwritev(self._fd, [room[: filled - filled % ALIGNMENT_BYTES]], offset)
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise
            # Some file systems accept the flag and refuse the writes, or need a larger alignment.
            self.close()
            return 0

    def close(self) -> None:
        """Close the descriptor and free the buffer. Can be called repeatedly."""
        fd = self._fd
        self._fd = -1
        self._buffer = None
        if fd >= 0:
            os.close(fd)


def _aligned_buffer() -> mmap.mmap:
    buffer = mmap.mmap(-1, BUFFER_SIZE_BYTES, flags=mmap.MAP_PRIVATE)
    with suppress(OSError):
        # Scattered small pages are pinned one by one, and make many small requests to the device.
        buffer.madvise(mmap.MADV_HUGEPAGE)
    return buffer


def first_bytes(buffers: Sequence[memoryview], size_bytes: int) -> Iterator[memoryview]:
    """Yield the first bytes of some buffers, at most this many."""
    for buffer in buffers:
        if size_bytes <= 0:
            return
        yield buffer[:size_bytes]
        size_bytes -= len(buffer)
