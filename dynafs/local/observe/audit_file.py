"""A log file that is written in the background, and rotated by size.

Callers add lines without waiting for the disk. A line is in the file after about `FLUSH_INTERVAL_S`; a crash can lose
those of this time. While the disk is full or fails, lines are kept in memory up to a limit, and the log reports it.
"""

import asyncio
import errno
import math
import os
import re
import time
from bisect import bisect_right
from collections.abc import Callable
from contextlib import suppress
from itertools import accumulate
from pathlib import Path

from dynafs.config.path_checks import exists
from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.failures import LASTING, count_file_failure, end_failures
from dynafs.local.observe.pace import EventPace

log = get_logger()

FLUSH_INTERVAL_S = 1.0
#: Pause after a failed write.
RETRY_INTERVAL_S = 1.0
#: Least time between two log events about it.
FAILURE_EVENT_INTERVAL_S = 60.0
PENDING_SIZE_BYTES_MAX = 16 << 20


def numbered(path: Path, number: int) -> Path:
    """Return the path of a log's file that has been rotated so many times."""
    return path.with_name(f"{path.name}.{number}") if number else path


def rotated_numbers(path: Path) -> list[int]:
    """Return the numbers of a log's earlier files. Raises OSError."""
    pattern = re.compile(re.escape(path.name) + r"\.([1-9][0-9]{0,2})")
    return [int(found[1]) for one in path.parent.iterdir() if (found := pattern.fullmatch(one.name))]


class AuditFile:
    """One log file and its predecessors: `audit.log`, `audit.log.1` and so on."""

    def __init__(
        self,
        path: Path,
        size_bytes_max: int,
        files_max: int,
        witness: Path | None = None,
        room_bytes: Callable[[], float] = lambda: math.inf,
    ) -> None:
        """Set up a rotating log at `path`.

        size_bytes_max: the size limit of one file.
        files_max: how many files are kept, including the current one.
        witness: a file on the same disk. Nothing is written while it is missing, so that the mount point of an
            unmounted disk stays empty.
        room_bytes: returns how much of the disk's free space may be taken. It is called in a thread.
        """
        self._witness = witness
        self._room_bytes = room_bytes
        self._path = path
        self._size_bytes_max = size_bytes_max
        self._files_max = files_max
        self.pending: list[bytes] = []
        self._pending_size_bytes = 0
        self._writer: asyncio.Task[None] | None = None
        self._is_closing = False
        #: set to end the writer's pause
        self._hurry = asyncio.Event()
        #: set by the writer after each attempt
        self._attempted = asyncio.Event()
        self._written_count = 0
        self._has_failed = False
        self._failures = EventPace(FAILURE_EVENT_INTERVAL_S)

    def add(self, line: bytes) -> bool:
        """Add a line, which ends in a newline. Return False if it is dropped, because too many are pending."""
        if self._pending_size_bytes + len(line) > PENDING_SIZE_BYTES_MAX:
            metrics.audit_lines_lost.inc()
            return False
        self.pending.append(line)
        self._pending_size_bytes += len(line)
        if self._writer is None:
            self._writer = asyncio.create_task(self._write_pending())
        return True

    async def write_now(self) -> bool:
        """Write the lines that were added so far; return whether that succeeded."""
        count = self._written_count + len(self.pending)
        while self._written_count < count and self._writer is not None:
            self._hurry.set()
            await self._attempted.wait()
            if self._has_failed:
                break
        return self._written_count >= count

    async def _write_pending(self) -> None:
        pause_s = FLUSH_INTERVAL_S
        while self.pending:
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._hurry.wait()
            if not self._is_closing:
                self._hurry.clear()
            self._has_failed = not await self._flush()
            self._attempted.set()
            self._attempted.clear()
            if self._is_closing and self._has_failed:
                break
            pause_s = RETRY_INTERVAL_S if self._has_failed else FLUSH_INTERVAL_S
        self._writer = None

    async def _flush(self) -> bool:
        """Write the pending lines, no more at a time than a file may have; return whether that succeeded."""
        offsets = [0, *accumulate(map(len, self.pending))]
        start = 0
        while start < len(offsets) - 1:
            end = max(bisect_right(offsets, offsets[start] + self._size_bytes_max) - 1, start + 1)
            if not await self._write_first(end - start):
                return False
            start = end
        return True

    async def _write_first(self, count: int) -> bool:
        lines = self.pending[:count]
        work = f"write its audit log {self._path}"
        try:
            await asyncio.to_thread(self._append, b"".join(lines))
        except OSError as error:
            count_file_failure(work, error, self._path, LASTING._replace(count_min=3))
            if (suppressed := self._failures.admit("", time.monotonic())) is not None:
                log.warning(
                    "audit.failed",
                    path=str(self._path),
                    reason=error.strerror,
                    pending=len(self.pending),
                    suppressed=suppressed,
                )
            return False
        end_failures(work)
        del self.pending[: len(lines)]
        self._written_count += len(lines)
        self._pending_size_bytes -= sum(map(len, lines))
        return True

    def _append(self, data: bytes) -> None:
        """Append to the file, or to a new one when it is full. Raises OSError, and then has written nothing."""
        if self._witness is not None:
            self._witness.stat()
        size_bytes = self._path.stat().st_size if exists(self._path) else 0
        if size_bytes and size_bytes + len(data) > self._size_bytes_max:
            self._rotate()
        if len(data) > self._room_bytes():  # only now, since a rotation frees space
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        # Opened each time, so that other programs may move the file away.
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW | os.O_CLOEXEC
        with os.fdopen(os.open(self._path, flags, 0o600), "ab", buffering=0) as file:
            size_bytes = file.tell()
            try:
                left = memoryview(data)
                while left:
                    left = left[file.write(left) :]
            except OSError:
                file.truncate(size_bytes)
                raise

    def _rotate(self) -> None:
        """Rename each file to the next number; the last one is overwritten."""
        if self._files_max == 1:
            self._path.unlink()
            return
        for number in range(self._files_max - 1, 0, -1):
            source = numbered(self._path, number - 1)
            if exists(source):
                source.replace(numbered(self._path, number))

    async def close(self) -> None:
        """Write what is pending."""
        self._is_closing = True
        self._hurry.set()
        if self._writer is not None:
            await self._writer
