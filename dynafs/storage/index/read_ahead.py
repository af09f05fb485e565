"""Reads the table files ahead of a scan, so that RocksDB's iterator finds its blocks in the page cache.

Problem: rocksdict holds the interpreter lock in every step of an iterator, so a step that waits for the disk stops the
whole node.

Rule: before an iterator seeks a key or steps on from it, the scanning thread has read that key's span and the next one
in every level, with pread, which releases the lock. The distance doubles as a scan goes on. This is only advice:
RocksDB still reads and verifies every block, and reports every error.

Limit: one step passes any number of removed rows, and waits for those beyond the distance. Compaction removes them.

Alternatives: rocksdict cannot restrict an iterator to the cache. A multi-get releases the lock, but the filters keep it
from loading a block unless one of its keys is known.
"""

import re
import threading
import time
from bisect import bisect_left
from collections.abc import Callable
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from dynafs.storage.disk import ScanTooLong
from dynafs.storage.index.key_slices import TableExtent
from dynafs.storage.index.page_cache_watch import IDLE_S_MAX
from dynafs.storage.index.table_format import FORMAT_ERRORS
from dynafs.storage.index.table_spans import Table, by_last_key

#: Spans that a scan reads at once in one level, at its start.
SPANS_MIN = 2
#: The most spans that it reads at once.
SPANS_MAX = 32
#: Tables of one family that keep their decoded block index.
RECENT_TABLES_MAX = 32
#: Up to this size, the kernel is asked whether it has a whole family cached. That takes time for each page.
CHECKED_BYTES_MAX = 256 << 20
#: After any key.
END = b"\xff" * 256
#: In the property "rocksdb.sstables": number, size, and the first and last key in hex.
_TABLE = re.compile(r"^ (\d+):(\d+)\[[^]]*\]\['(\w*)'[^']*'(\w*)'", re.MULTILINE)

#: Tables in key order that do not overlap: a level, or one table of level 0.
Run = list[Table]


class KeyWindow(NamedTuple):
    """The keys from `low` to `high`, at which an iterator can seek or step without the disk."""

    low: bytes
    high: bytes
    #: when the oldest of its spans was read
    read_s: float
    #: the tables when the scan began, which its iterator keeps
    runs: list[Run]
    #: for each run, its own `high` and the spans that were read at once
    reach: list[tuple[bytes, int]]


def table_extents(described: str) -> list[TableExtent]:
    """Return the tables in the property "rocksdb.sstables"."""
    found = _TABLE.findall(described)
    return [TableExtent(bytes.fromhex(first), bytes.fromhex(last), int(size)) for _, size, first, last in found]


class TableReadAhead:
    """The tables of one family. Thread-safe."""

    def __init__(self, index: Path, describe: Callable[[], str], load: Callable[[list[bytes]], object]) -> None:
        """describe: returns the property "rocksdb.sstables". load: a multi-get."""
        self._index = index
        self._describe = describe
        self._load = load
        self._version = -1
        self._check_at_s = 0.0
        self._tables: dict[str, Table] = {}
        self._runs: list[Run] = []
        self._last = KeyWindow(END, b"", 0.0, [], [])
        #: in the order of their last read
        self._recent: dict[Table, None] = {}
        self._lock = threading.Lock()

    def begin(self, version: int, key: bytes, *, may_wait: bool) -> KeyWindow:
        """Return a window with a key. version: changes with the set of tables. Without may_wait, raises ScanTooLong
        instead of reading."""
        if version != self._version:
            with self._lock:
                self._runs = self._list_runs()
                self._version = version
                self._check_at_s = 0.0
        last = previous = self._last
        if last.runs is not self._runs or time.monotonic() - last.read_s >= IDLE_S_MAX:
            last = KeyWindow(END, b"", 0.0, self._runs, [])
        elif last.low <= key <= last.high:
            return last
        now_s = time.monotonic()
        if may_wait and self._is_all_cached(last.runs, now_s):
            window = KeyWindow(b"", END, now_s, last.runs, [])
        else:
            window = self.move(last, key, may_wait=may_wait, is_jump=True)
        # Another thread may have found all of it cached in the meantime.
        if self._last is previous or not window.reach:
            self._last = window
        return window

    def _is_all_cached(self, runs: list[Run], now_s: float) -> bool:
        """The usual case, in which scans need not follow their spans."""
        if now_s >= self._check_at_s:
            self._check_at_s = now_s + IDLE_S_MAX
            tables = [table for run in runs for table in run]
            with suppress(OSError, ValueError):
                return sum(one.size_bytes for one in tables) <= CHECKED_BYTES_MAX and all(map(Table.is_cached, tables))
        return False

    def move(self, window: KeyWindow, key: bytes, *, may_wait: bool, is_jump: bool) -> KeyWindow:
        """Return the window for a key outside a scan's last one. Raises like `begin`."""
        is_forward = key >= window.low
        reach = list(window.reach) if is_forward else [(b"", 0)] * len(window.runs)
        oldest_s = window.read_s if is_forward else time.monotonic()
        for number, (high, spans) in enumerate(reach):
            if key > high or not spans:
                count = SPANS_MIN if is_jump else min(2 * spans, SPANS_MAX)
                new_high, read_s = self._cover(window.runs[number], key, count, may_wait=may_wait)
                reach[number] = (new_high, count)
                oldest_s = min(oldest_s, read_s)
        return KeyWindow(key, min(reach)[0] if reach else END, oldest_s, window.runs, reach)

    def _cover(self, run: Run, key: bytes, count: int, *, may_wait: bool) -> tuple[bytes, float]:
        """Read so many spans from a key on. Return the key before the last of them, and the time of the oldest read."""
        bounds: list[bytes] = []
        oldest_s = now_s = time.monotonic()
        for number in range(bisect_left(run, key, key=by_last_key), len(run)):
            table = run[number]
            cold = []
            try:
                for span in islice(table.spans_from(key, may_wait=may_wait), count - len(bounds)):
                    bounds.append(min(span.last_key, table.last_key))
                    if now_s - span.read_s < IDLE_S_MAX:
                        oldest_s = min(oldest_s, span.read_s)
                    else:
                        cold.append(span)
                if cold:
                    if not may_wait:
                        raise ScanTooLong
                    table.read(cold)
                    self._note_read(table)
            except (OSError, *FORMAT_ERRORS):
                # Compacted meanwhile, or damaged.
                return table.last_key, oldest_s
            if len(bounds) == count:
                return bounds[-2], oldest_s
        return END, oldest_s

    def _note_read(self, table: Table) -> None:
        if table not in self._recent:
            # RocksDB opens a table at its first use, and reads its filter then.
            self._load([table.first_key, table.last_key])
        with self._lock:
            self._recent.pop(table, None)
            self._recent[table] = None
            if len(self._recent) > RECENT_TABLES_MAX:
                oldest = next(iter(self._recent))
                del self._recent[oldest]
                oldest.forget()

    def _list_runs(self) -> list[Run]:
        runs: list[Run] = []
        known = self._tables
        self._tables = {}
        for level, text in enumerate(self._describe().split("--- level ")[1:]):
            tables = {
                number: known.get(number)
                or Table(f"{self._index}/{number:0>6}.sst", int(size), bytes.fromhex(first), bytes.fromhex(last))
                for number, size, first, last in _TABLE.findall(text)
            }
            self._tables |= tables
            runs += [list(tables.values())] if level and tables else [[table] for table in tables.values()]
        return runs
