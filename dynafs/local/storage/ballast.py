"""Reserves disk space in a file, the "ballast", and releases it when the disk is full.

It takes space to free space: a delete writes a tombstone, compaction copies chunks, and RocksDB (the index) turns its
write-ahead log into table files whenever it opens. The node stops uploads before the disk is full, but other programs
may still fill it. So the node keeps a file without data, whose space it can release in two ways:

- `make_room` shrinks the file by what one write needs. Deleting the whole file would hand all its space to the program
  that is filling the disk.
- A "loan" (`lent`) releases most of the file during an operation of unknown size.

The file grows back when there is room. Until then it is "short", and the node accepts no new contents.

These are the sizes on a disk of at least 128 MiB:

- The full size is the base of 16 MiB, plus about `unflushed_bytes` for the writes that are only in RocksDB's log.
- 4 MiB of the base (`_start_bytes`) are for the node's next start. A running node never releases them.
- The headroom of 2 MiB is not part of the file. It is the space that should stay free for small writes.
"""

import os
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from pathlib import Path

from dynafs.local.storage.os_errors import FULL_ERRNOS

#: Size of the file without the part for RocksDB's log. Less on a very small disk.
BASE_SIZE_BYTES = 16 << 20
#: Free space is checked this often, instead of before every write of the index.
CHECK_EVERY_S = 0.02
#: Time for a writer to use the space that was released for it.
HOLD_S = 1.0
#: For the folders, links and marks that preserve an index before it opens (`held_index`).
ADVANCE_BYTES = 1 << 20


def release_advance(path: Path) -> None:
    """Release a little of a ballast at a start, ahead of the loan for opening the index, which takes it back."""
    with suppress(OSError):
        os.truncate(path, max(path.stat().st_size - ADVANCE_BYTES, 0))


class Ballast:
    """The ballast of one data directory. Thread-safe."""

    def __init__(self, path: Path, write_buffer_size_bytes: int) -> None:
        """Open or create the file. Raises OSError."""
        self._file = os.fdopen(os.open(path, os.O_CREAT | os.O_WRONLY | os.O_CLOEXEC, 0o600), "wb", buffering=0)
        status = os.fstatvfs(self._file.fileno())
        #: size of the file system
        self.disk_bytes = max(status.f_blocks * status.f_frsize, BASE_SIZE_BYTES)
        self._base_bytes = min(BASE_SIZE_BYTES, self.disk_bytes // 8)
        #: free space for small writes between two checks
        self._headroom_bytes = self._base_bytes // 8
        #: limit for RocksDB's memtables, so that the ballast can cover them on a small disk too
        self.write_buffer_size_bytes = min(write_buffer_size_bytes, self.disk_bytes // 32)
        #: upper bound for the tables that RocksDB writes when it opens
        self.unflushed_bytes = 0
        #: whether the file is smaller than it should be for lack of space
        self.is_short = False
        #: monotonic time of the next check of free space
        self._check_at_s = 0.0
        #: monotonic time before which the file must not grow
        self._grow_at_s = 0.0
        #: the number of loans in progress
        self._loans = 0
        self._lock = threading.RLock()

    def before_write(self, size_bytes: int) -> None:
        """Make room for a write of the index, and reserve the space to replay it."""
        self._add_unflushed(size_bytes)
        if (now_s := time.monotonic()) >= self._check_at_s:
            self._check_at_s = now_s + CHECK_EVERY_S
            self.make_room(size_bytes)

    def make_room(self, size_bytes: int = 0, *, was_refused: bool = False) -> None:
        """Shrink the file until this many bytes can be written, or let it grow if there is space to spare.

        was_refused: a write has failed for lack of space. That is the only sign of a quota; statvfs does not show it.
        """
        with self._lock, suppress(OSError):
            if self._loans or self._file.closed:
                return
            free_bytes = 0 if was_refused else self._free_bytes()
            spare_bytes = free_bytes - size_bytes - self._headroom_bytes
            if spare_bytes < 0:
                reduced_bytes = self._size_bytes() + spare_bytes
                next_start_bytes = self._start_bytes + self.unflushed_bytes
                self._shrink_to(max(reduced_bytes, next_start_bytes))
                self._grow_at_s = time.monotonic() + HOLD_S
            elif time.monotonic() >= self._grow_at_s:
                self._grow(spare_bytes)

    def lent(self, *, is_start: bool = False) -> AbstractContextManager[None]:
        """Release the space for an operation of unknown size, then take back what it has left.

        is_start: the index is being opened, so the part that is reserved for this is released too.
        """
        return self._loan(0 if is_start else self._start_bytes)

    @contextmanager
    def _loan(self, kept_bytes: int) -> Iterator[None]:
        """Shrink the file to `kept_bytes` for the duration of the context."""
        with self._lock, suppress(OSError):
            self._loans += 1
            self._shrink_to(kept_bytes)
        try:
            yield
        finally:
            with self._lock:
                self._loans -= 1
                self._grow_at_s = 0.0
                self.make_room()

    def lent_if_needed(self, *, was_refused: bool = False) -> AbstractContextManager[None]:
        """Lend space for a compaction of the index, but only if the disk is nearly full, because a loan stops uploads.

        was_refused: the same operation has already failed for lack of space, so it gets a larger loan.
        """
        with self._lock:
            is_needed = self.is_short or self._free_bytes() < self._size_bytes()
            if not is_needed:
                return nullcontext()
            # Another program may take whatever is lent. So the first attempt also holds back room for moving a chunk,
            # because compacting chunks frees far more space than compacting the index.
            kept_bytes = self._start_bytes if was_refused else 2 * self._start_bytes
            return self._loan(kept_bytes)

    @contextmanager
    def flushing(self) -> Iterator[None]:
        """Reset `unflushed_bytes` for a flush of RocksDB in this context. If that fails, add the old amount back."""
        before_bytes = self.unflushed_bytes
        self.unflushed_bytes = 0
        try:
            yield
        except BaseException:
            self._add_unflushed(before_bytes)
            raise

    def _add_unflushed(self, size_bytes: int) -> None:
        # RocksDB fills new memtables while it flushes the full ones.
        self.unflushed_bytes = min(self.unflushed_bytes + size_bytes, 2 * self.write_buffer_size_bytes)

    @property
    def opening_bytes(self) -> int:
        """The most space that RocksDB needs to open now."""
        return self.unflushed_bytes + self._headroom_bytes

    @property
    def _start_bytes(self) -> int:
        """The part of the file that is reserved for the node's next start."""
        return self._base_bytes // 4

    def _shrink_to(self, size_bytes: int) -> None:
        self.is_short = True
        if size_bytes < self._size_bytes():
            self._file.truncate(size_bytes)

    def _grow(self, spare_bytes: int) -> None:
        """Grow the file towards its full size, by at most `spare_bytes`.

        A quota does not show in the free space. To prove that it leaves the headroom free, this allocates the headroom
        too, and then releases it again.
        """
        step_bytes = self._headroom_bytes
        old_bytes = self._size_bytes()
        # The full size, with the unflushed bytes rounded down to whole steps.
        wanted_bytes = self._base_bytes + self.unflushed_bytes // step_bytes * step_bytes
        if old_bytes >= wanted_bytes:
            self.is_short = False
            return
        allocated_bytes = old_bytes
        limit_bytes = min(wanted_bytes + step_bytes, old_bytes + spare_bytes)
        supports_fallocate = True
        try:
            while allocated_bytes < limit_bytes:
                size_bytes = min(step_bytes, limit_bytes - allocated_bytes)
                os.posix_fallocate(self._file.fileno(), allocated_bytes, size_bytes)
                allocated_bytes += size_bytes
        except OSError as error:
            # Any error but a lack of space is taken as missing support, which must not make the disk count as full.
            supports_fallocate = error.errno in FULL_ERRNOS
        kept_bytes = max(old_bytes, allocated_bytes - step_bytes)
        self.is_short = supports_fallocate and kept_bytes < wanted_bytes
        if kept_bytes < wanted_bytes:
            self._grow_at_s = time.monotonic() + HOLD_S
        self._file.truncate(kept_bytes)

    def _size_bytes(self) -> int:
        return os.fstat(self._file.fileno()).st_size

    def _free_bytes(self) -> int:
        status = os.fstatvfs(self._file.fileno())
        return status.f_bavail * status.f_frsize

    def close(self) -> None:
        """Close the file, which keeps its space."""
        with self._lock:
            self._file.close()
