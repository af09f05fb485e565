"""The keys of a family, cut into slices of about one table each: the units in which it is compacted."""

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
    """Slices are numbered in key order. A table counts for the slice in which it ends; the last slice has no end."""

    def __init__(self, tables: Sequence[TableExtent], slice_bytes_min: int) -> None:
        by_first = sorted(tables)
        by_last = sorted(tables, key=lambda one: one.last)
        self._firsts = [one.first for one in by_first]
        self._lasts = [one.last for one in by_last]
        self._begun_bytes = [0, *accumulate(one.size_bytes for one in by_first)]
        self._ended_bytes = [0, *accumulate(one.size_bytes for one in by_last)]
        self._ends: list[bytes] = []
        self.sizes_bytes = [0]
        for number, table in enumerate(by_last):
            if self.sizes_bytes[-1] >= slice_bytes_min and table.last > by_last[number - 1].last:
                self._ends.append(by_last[number - 1].last)
                self.sizes_bytes.append(0)
            self.sizes_bytes[-1] += table.size_bytes

    @property
    def whole(self) -> TableExtent | None:
        """The extent of all tables, None if there are none."""
        return TableExtent(self._firsts[0], self._lasts[-1], self._ended_bytes[-1]) if self._firsts else None

    def number_of(self, key: bytes) -> int:
        """Return the slice of a key."""
        return bisect_left(self._ends, key)

    def cut(self, first: bytes, last: bytes) -> list[tuple[bytes, bytes]]:
        """Return the first and last key of a range in each slice that it touches."""
        ends = self._ends[self.number_of(first) : self.number_of(last)]
        return list(zip([first, *(end + b"\0" for end in ends)], [*ends, last], strict=True))

    def overlapping_bytes(self, first: bytes, last: bytes) -> int:
        """Return the size of all tables that may have keys of a range."""
        return self._begun_bytes[bisect_right(self._firsts, last)] - self._ended_bytes[bisect_left(self._lasts, first)]
