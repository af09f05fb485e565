"""Divides the keys of a column family into slices: ranges that hold about one table (SST file) of data each.

The index is compacted slice by slice, so that each step rewrites only a small part of it.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import NamedTuple


class TableExtent(NamedTuple):
    """The keys and the size of a table file."""

    first: bytes
    last: bytes
    size_bytes: int


class KeySlices:
    """The slices of one family, numbered in key order.

    A table's size counts for the slice that has its last key. The last slice has no upper bound.
    """

    def __init__(self, tables: Sequence[TableExtent], slice_bytes_min: int) -> None:
        by_first = sorted(tables)
        by_last = sorted(tables, key=lambda table: table.last)
        self._first_keys = [table.first for table in by_first]
        self._last_keys = [table.last for table in by_last]
        # Prefix sums: item n is the total size of the n tables that begin first, or that end first.
        self._begun_bytes = [0, *accumulate(table.size_bytes for table in by_first)]
        self._ended_bytes = [0, *accumulate(table.size_bytes for table in by_last)]
        #: the last key of each slice except the last one
        self._slice_ends: list[bytes] = []
        #: the size of each slice
        self.sizes_bytes = [0]
        for number, table in enumerate(by_last):
            previous_last = by_last[number - 1].last
            is_slice_full = self.sizes_bytes[-1] >= slice_bytes_min
            if is_slice_full and table.last > previous_last:
                self._slice_ends.append(previous_last)
                self.sizes_bytes.append(0)
            self.sizes_bytes[-1] += table.size_bytes

    @property
    def whole(self) -> TableExtent | None:
        """The extent of all tables, None if there are none."""
        if not self._first_keys:
            return None
        return TableExtent(self._first_keys[0], self._last_keys[-1], self._ended_bytes[-1])

    def number_of(self, key: bytes) -> int:
        """Return the slice of a key."""
        return bisect_left(self._slice_ends, key)

    def cut(self, first: bytes, last: bytes) -> list[tuple[bytes, bytes]]:
        """Split a key range at the slice boundaries, and return the first and last key of each piece."""
        ends = self._slice_ends[self.number_of(first) : self.number_of(last)]
        # Appending a zero byte gives the next possible key.
        starts = [end + b"\0" for end in ends]
        return list(zip([first, *starts], [*ends, last], strict=True))

    def overlapping_bytes(self, first: bytes, last: bytes) -> int:
        """Return the size of all tables that may have keys of a range."""
        begun_by_last = self._begun_bytes[bisect_right(self._first_keys, last)]
        ended_before_first = self._ended_bytes[bisect_left(self._last_keys, first)]
        return begun_by_last - ended_before_first
