"""Scans of one family with RocksDB's iterator, behind a `read_ahead`."""

from collections.abc import Callable, Generator
from contextlib import suppress
from pathlib import Path
from typing import Any

from rocksdict import ReadOptions

from dynafs.errors import StoreError
from dynafs.observe import metrics
from dynafs.storage.disk import ScanTooLong
from dynafs.storage.index.key_slices import KeySlices
from dynafs.storage.index.read_ahead import TableReadAhead, table_extents

#: Marks of removed rows that a brief scan steps over at once, in a few microseconds.
BRIEF_MARKS_MAX = 100


class FamilyScanner:
    """Valid until the database is closed. It keeps no handle, which would keep the database open and locked."""

    def __init__(self, index: Path, family: Callable[[], Any], failure: Callable[[Exception], StoreError]) -> None:
        """family: returns RocksDB's handle. failure: translates its errors."""
        self._family = family
        self._failure = failure
        self._ahead = TableReadAhead(index, lambda: family().property_value("rocksdb.sstables"), self._load)
        self._brief = ReadOptions()
        self._brief.set_max_skippable_internal_keys(BRIEF_MARKS_MAX)
        self._bulk = ReadOptions()
        self._bulk.fill_cache(False)  # noqa: FBT003  rocksdict takes no keywords
        self._slices = KeySlices([], 0)
        self._sliced_version = -1

    def slices(self, slice_bytes_min: int) -> KeySlices:
        """See `Index.slices`."""
        version = self._family().property_int_value("rocksdb.current-super-version-number")
        if version != self._sliced_version:
            tables = table_extents(self._family().property_value("rocksdb.sstables"))
            self._slices = KeySlices(tables, slice_bytes_min)
            self._sliced_version = version
        return self._slices

    def _load(self, keys: list[bytes]) -> None:
        # The iterator reports the damage that concerns it.
        with suppress(Exception):
            self._family().get(keys)

    def scan(
        self, start: bytes, *, may_wait: bool = True, is_bulk: bool = False
    ) -> Generator[tuple[bytes, bytes], bytes | None, None]:
        """See `Index.scan`; without may_wait, `Index.scan_briefly`; with is_bulk, `Index.scan_in_bulk`."""
        version = self._family().property_int_value("rocksdb.current-super-version-number")
        window = self._ahead.begin(version, start, may_wait=may_wait)
        high = window.high
        options = self._bulk if is_bulk else None
        cursor = self._family().iter(options if may_wait else self._brief)
        rows = 0
        try:
            cursor.seek(start)
            while (key := cursor.key()) is not None:
                rows += 1
                jump = yield key, cursor.value()
                if jump is None:
                    if key > high:
                        window = self._ahead.move(window, key, may_wait=may_wait, is_jump=False)
                        high = window.high
                    cursor.next()
                else:
                    if not window.low <= jump <= high:
                        window = self._ahead.move(window, jump, may_wait=may_wait, is_jump=True)
                        high = window.high
                    cursor.seek(jump)
            try:
                cursor.status()
            except Exception as error:
                # The full scan that follows a brief one meets any damage again.
                raise self._failure(error) if may_wait else ScanTooLong from error
        finally:
            # A traceback would keep the cursor, and that the database.
            del cursor
            metrics.scanned_rows.count += rows
