"""Rows of the index that one commit lane changes with nearly every batch, cached between two batches."""

from typing import Generic, TypeVar

from dynafs.storage.disk import Index

V = TypeVar("V")


class CachedRows(Generic[V]):
    """Decoded rows of one kind. A running batch takes them out, so that a failed write or a reopened index leaves no
    wrong ones."""

    def __init__(self, index: Index, rows_max: int) -> None:
        """rows_max: with more rows, the cache starts over."""
        self._index = index
        self._opening = index.opening
        self._rows_max = rows_max
        #: {key of the row: its value}
        self._rows: dict[bytes, V] = {}

    def take(self) -> dict[bytes, V]:
        """Take out the cached rows for a new batch."""
        rows = self._rows if self._opening == self._index.opening else {}
        self._rows = {}
        self._opening = self._index.opening
        return rows

    def put_back(self, rows: dict[bytes, V]) -> None:
        """Cache the rows after a successful batch."""
        if len(rows) <= self._rows_max:
            self._rows = rows
