"""An external merge sort: sorted runs go to a temporary file, and are merged as they are read.

Rows that fit into one run never touch the disk. The merge keeps one block of each run in memory.

A row is a byte string. New rows collect in `_rows`, and are sorted in small "pieces". When more than `run_rows` are in
memory, the pieces are merged into one "run", which is written to the file in checksummed "blocks".
"""

import heapq
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from io import SEEK_END, BytesIO, RawIOBase
from itertools import chain, islice

from crc32c import crc32c

from dynafs.errors import StoreError, StoreFailed, StoreFull
from dynafs.local.storage.disk import Disk
from dynafs.local.storage.os_errors import translate
from dynafs.local.storage.watermarks import Watermarks

#: Rows that are read together. They have a checksum, because a scrub keeps its file for weeks.
BLOCK_ROWS = 64
#: Rows that are sorted in one call, which holds the GIL throughout. A run is merged from such pieces.
PIECE_ROWS = 2048
_CRC_SIZE_BYTES = 4


class DiskSorter:
    """Implements the port `Sorter` for rows of equal length. Add all rows first, then take them in order.

    run_rows: how many rows may be in memory before they are written to the file as one sorted run.
    """

    def __init__(self, disk: Disk, marks: Watermarks, run_rows: int) -> None:
        self._disk = disk
        self._marks = marks
        self._run_rows = run_rows
        self._rows: list[bytes] = []
        self._pieces: list[list[bytes]] = []
        self._runs: list[Iterator[bytes]] = []
        self._merged: Iterator[bytes] | None = None
        self._file: RawIOBase | BytesIO | None = None
        #: guards the file and its position
        self._lock = threading.Lock()
        self._is_closed = False

    async def add(self, rows: Iterable[bytes]) -> list[bytes]:
        """Add rows. If a run cannot be written, return its rows in ascending order; the sorter forgets those."""
        self._rows += rows
        if len(self._rows) >= PIECE_ROWS:
            self._pieces.append(sorted(self._rows))
            self._rows = []
        count = len(self._rows) + sum(map(len, self._pieces))
        if count <= self._run_rows:
            return []
        pieces = self._take_pieces()
        try:
            self._marks.check_reserve()
            row_bytes = len(pieces[0][0])
            self._marks.add(count * row_bytes)
            # `Disk.read` runs any function in a thread that may wait for the disk.
            await self._disk.read(self._write, pieces)
        except StoreError:
            return sorted(chain.from_iterable(pieces))
        return []

    def _take_pieces(self) -> list[list[bytes]]:
        """Remove all rows from memory, and return them as sorted lists."""
        pieces = [*self._pieces, sorted(self._rows)]
        self._pieces = []
        self._rows = []
        return pieces

    def _write(self, pieces: list[list[bytes]]) -> None:
        """Merge sorted lists into one run, and append it to the temporary file. Blocks."""
        run = list(heapq.merge(*pieces))
        blocks = (b"".join(run[first : first + BLOCK_ROWS]) for first in range(0, len(run), BLOCK_ROWS))
        data = b"".join(_crc(block) + block for block in blocks)
        with self._using_file():
            file = self._file or self._disk.temporary_file()
            self._file = file
            start = file.seek(0, SEEK_END)
            if file.write(data) != len(data):
                raise StoreFull("the disk has no space to sort a list of chunks")
            self._runs.append(_read_run(file, start, start + len(data), len(run[0])))

    async def take(self, limit: int) -> list[bytes]:
        """Remove and return up to `limit` of the smallest rows, ascending. Raises StoreError."""
        if self._merged is None:
            self._merged = iter(heapq.merge(*self._take_pieces(), *self._runs))
        if not self._runs:
            return list(islice(self._merged, limit))
        return await self._disk.read(self._take, self._merged, limit)

    def _take(self, merged: Iterator[bytes], limit: int) -> list[bytes]:
        """Read the next rows in a reader thread, and close the file after the last one."""
        with self._using_file():
            rows = [] if self._is_closed else list(islice(merged, limit))
            # After the last row, let `_using_file` close the file here. That takes too long for the event loop.
            self._is_closed |= len(rows) < limit
            return rows

    @contextmanager
    def _using_file(self) -> Iterator[None]:
        """Lock the file and translate its errors. Close it afterwards if the sorter was closed meanwhile."""
        try:
            with self._lock:
                yield
        except OSError as error:
            raise translate(error, "sort a list of chunks") from error
        finally:
            if self._is_closed:
                self.close()

    def close(self) -> None:
        """Free the disk space. If a thread still waits for the disk, that is left to it."""
        self._is_closed = True
        if self._lock.acquire(blocking=False):
            file = self._file
            self._file = None
            self._lock.release()
            if file is not None:
                with suppress(OSError):
                    file.close()


def _crc(block: bytes) -> bytes:
    return int(crc32c(block)).to_bytes(_CRC_SIZE_BYTES)


def _read_run(file: RawIOBase | BytesIO, start: int, end: int, row_bytes: int) -> Iterator[bytes]:
    """Yield the rows of the run between two offsets. Raises StoreFailed if a checksum is wrong."""
    block_bytes = _CRC_SIZE_BYTES + BLOCK_ROWS * row_bytes
    for offset in range(start, end, block_bytes):
        file.seek(offset)
        data = file.read(min(block_bytes, end - offset)) or b""
        if data[:_CRC_SIZE_BYTES] != _crc(data[_CRC_SIZE_BYTES:]):
            raise StoreFailed("a temporary list of chunks is damaged")
        for first in range(_CRC_SIZE_BYTES, len(data), row_bytes):
            yield data[first : first + row_bytes]
