"""Tells whether the page cache is serving all reads of the index.

RocksDB's own cache is small, but most indexes fit into the page cache. A read from there costs a fraction of handing it
to a thread. RocksDB cannot try a read without waiting, so the recent past has to tell.
"""

import resource
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

#: Rows in a row that must have come from the page cache.
STREAK_ROWS = 512
#: A streak ends after this time without a read, because pages may have been evicted since.
IDLE_S_MAX = 1.0
#: It also ends with a read this slow: not every file system reports its use of the device.
SLOW_S = 0.05
#: A read from the device that takes this long counts as a seek.
SEEK_S = 0.004
#: If most reads are seeks, no streak counts for this long: its end would stop the node.
DISTRUST_S = 60.0
#: Of the newest read in that share. On a busy node, single reads of an SSD take as long.
NEWEST_WEIGHT = 0.125
#: Linux only.
_THREAD: int | None = getattr(resource, "RUSAGE_THREAD", None)


class PageCacheWatch:
    """Observes the reads that miss RocksDB's cache, in any thread."""

    def __init__(self) -> None:
        self._streak_rows = 0
        self._read_s = 0.0
        self._trusted_from_s = 0.0
        self._seek_share = 0.5

    @property
    def is_serving(self) -> bool:
        """Whether the next read is very unlikely to need the device."""
        return self._streak_rows >= STREAK_ROWS and time.monotonic() - self._read_s < IDLE_S_MAX

    def observe(self, read: Callable[[], T], rows: int) -> T:
        """Call a function that reads this many rows, and return its result."""
        if _THREAD is None:
            return read()
        began_s = time.monotonic()
        blocks = resource.getrusage(_THREAD).ru_inblock
        is_hit = False
        try:
            result = read()
            took_s = time.monotonic() - began_s
            if resource.getrusage(_THREAD).ru_inblock == blocks:
                is_hit = took_s < SLOW_S
            else:
                sample = 1.0 if took_s >= SEEK_S else 0.0
                self._seek_share += NEWEST_WEIGHT * (sample - self._seek_share)
                self._trusted_from_s = began_s + DISTRUST_S if self._seek_share > 0.5 else 0.0
            return result
        finally:
            is_unbroken = is_hit and self._trusted_from_s <= began_s < self._read_s + IDLE_S_MAX
            self._streak_rows = self._streak_rows + rows if is_unbroken else 0
            self._read_s = time.monotonic()
