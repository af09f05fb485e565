"""Local files and streams that `put` sends.

The size of a regular file is announced. Its last piece is sent only if the file still has that size: a file that grows
or shrinks during the upload is an error, and nothing is stored. Pipes, devices and sockets are streams without a size.
They are read only when data is there, so that a cancelled upload does not hang until their writer sends something.
"""

import asyncio
import errno
import os
import stat
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from dynafs.client.digest import PIECE_SIZE_BYTES
from dynafs.config.user_files import expand_home
from dynafs.errors import SourceChanged


class LocalSource:
    """An open file or stream. size_bytes: from the current position to the end, None for a stream."""

    def __init__(self, descriptor: int, name: str) -> None:
        """name: for messages. Raises IsADirectoryError."""
        self.descriptor, self._name = descriptor, name
        found = os.fstat(descriptor)
        if stat.S_ISDIR(found.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), name)
        self.is_regular, self._modified_ns = stat.S_ISREG(found.st_mode), found.st_mtime_ns
        self.size_bytes = self._size_left(found.st_size) if self.is_regular else None

    def _size_left(self, size_bytes: int) -> int | None:
        start = os.lseek(self.descriptor, 0, os.SEEK_CUR)
        # Files of /proc have contents and no size.
        if size_bytes == 0 and os.pread(self.descriptor, 1, start):
            return None
        return max(size_bytes - start, 0)

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the contents in order. Raises SourceChanged before the last piece, OSError."""
        left = self.size_bytes
        if left is None:
            while piece := await self._read(PIECE_SIZE_BYTES):
                yield piece
            return
        while left > 0:
            piece = await self._read(min(PIECE_SIZE_BYTES, left))
            left -= len(piece)
            if not piece:
                raise self._changed("shrank")
            if left == 0 and await self._read(1):
                raise self._changed("grew")
            if left == 0 and os.fstat(self.descriptor).st_mtime_ns != self._modified_ns:
                raise self._changed("changed")
            yield piece

    def _changed(self, how: str) -> SourceChanged:
        return SourceChanged(f"{self._name} {how} during the upload; nothing was stored", file=self._name)

    async def _read(self, size_bytes: int) -> bytes:
        if self.is_regular:
            return await asyncio.to_thread(self._read_now, size_bytes)
        while True:
            await _until_readable(self.descriptor)
            with suppress(BlockingIOError):  # another process read the data first
                return self._read_now(size_bytes)

    def _read_now(self, size_bytes: int) -> bytes:
        try:
            return os.read(self.descriptor, size_bytes)
        except BlockingIOError:
            raise
        except OSError as error:
            raise OSError(error.errno, error.strerror, self._name) from error


@contextmanager
def open_source(path: Path) -> Iterator[LocalSource]:
    """Open a file, FIFO or device. Raises OSError with the name in it."""
    # Without O_NONBLOCK a FIFO would not open before its writer does; the first read waits instead.
    descriptor = os.open(expand_home(path), os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC | os.O_NOCTTY)
    try:
        yield LocalSource(descriptor, str(path))
    finally:
        os.close(descriptor)


@contextmanager
def open_standard_input() -> Iterator[LocalSource]:
    """Read standard input, from its current position."""
    yield LocalSource(0, "standard input")


async def _until_readable(descriptor: int) -> None:
    """Wait until a read does not block. Reads of what epoll does not support, like /dev/null, never block."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    try:
        loop.add_reader(descriptor, ready.set)
    except PermissionError:
        return
    try:
        await ready.wait()
    finally:
        loop.remove_reader(descriptor)
