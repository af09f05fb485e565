"""Detects a disk that fails or hangs while it stays mounted. Its nodes cannot be asked: they may hang with it.

A disk that its nodes leave alone must be able to spin down, so the probe only opens its file then. That does not reach
the device, but fails on a file system that has shut down or become read-only. Any other failure shows at the next use.
"""

import os
import threading
import time
from pathlib import Path

from dynafs.config.obstacles import obstacle_of
from dynafs.launch.managed import PROBE_FILE, ManagedDirectory

INTERVAL_S = 3.0
#: Longest time without a write. With the default settings, the nodes use their disk sooner.
REST_S_MAX = 12 * 3600.0
#: Far more than a sync takes on a disk that is merely busy.
HUNG_S = 60.0
#: Consecutive failed writes that make a disk unusable.
FAILURES_MIN = 2


class DiskProbe:
    """Regularly writes and syncs one byte in a directory that has a node."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._thread: threading.Thread | None = None
        self._started_s = 0.0
        self._failures = 0
        self._error = ""
        self._write_due_s = 0.0

    def poll(self, *, is_resting: bool = False) -> str:
        """Start the next probe if it is due; return what is wrong with the disk, if anything. Never blocks."""
        if not is_resting or self._failures:
            self._write_due_s = 0.0
        elapsed_s = time.monotonic() - self._started_s
        if self._thread is not None and self._thread.is_alive():
            if elapsed_s > HUNG_S:
                return f"the disk of {self._path} does not respond"
        elif elapsed_s > INTERVAL_S:
            self._started_s = time.monotonic()
            if must_write := self._started_s >= self._write_due_s:
                self._write_due_s = self._started_s + REST_S_MAX
            self._thread = threading.Thread(target=lambda: self._probe(must_write=must_write), daemon=True)
            self._thread.start()
        return f"the disk of {self._path} rejects writes: {self._error}" if self._failures >= FAILURES_MIN else ""

    def _probe(self, *, must_write: bool) -> None:
        try:
            # A bare mount point lacks the folder, so nothing is written there.
            fd = os.open(ManagedDirectory(self._path).path / PROBE_FILE, os.O_WRONLY | os.O_CREAT | os.O_DSYNC, 0o600)
            try:
                if must_write:
                    os.write(fd, b"\n")
            finally:
                os.close(fd)
        except OSError as error:
            # Nodes handle an unmounted disk themselves, and report obstacles.
            obstacle = obstacle_of(error, self._path)
            if not isinstance(error, FileNotFoundError) and (obstacle is None or obstacle.is_disk_fault):
                self._error = str(error)
                self._failures = self._failures + 1
                return
        self._failures = 0
