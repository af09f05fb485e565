"""Caches the index rows that were read or written last, because the next step of a request often needs them again.

The cache is valid only until the index is reopened after a failure, which changes `Index.opening`.
"""

from collections.abc import Iterable

from dynafs.local.storage.disk import Index

#: Rows that are kept.
ROWS_MAX = 256
#: The size up to which a row is kept: 4 MiB together. Of the larger ones, only the last is kept.
ROW_SIZE_BYTES_MAX = 16 << 10


class RecentRows:
    """A few rows of one kind. A row must be dropped here before it changes in the index."""

    def __init__(self, index: Index) -> None:
        self._index = index
        self._opening = index.opening
        self._rows: dict[bytes, bytes] = {}
        #: the key of the only row above ROW_SIZE_BYTES_MAX
        self._large_key = b""

    def get(self, key: bytes) -> bytes | None:
        """Return the row of a key, None if it is not kept. A reopened index may have lost rows."""
        return self._rows.get(key) if self._opening == self._index.opening else None

    def keep(self, key: bytes, data: bytes) -> None:
        """Cache a row, and evict the oldest one if there are too many."""
        if self._opening != self._index.opening:
            self._rows = {}
            self._opening = self._index.opening
        if len(data) > ROW_SIZE_BYTES_MAX:
            self._rows.pop(self._large_key, None)
            self._large_key = key
        self._rows[key] = data
        if len(self._rows) > ROWS_MAX:
            del self._rows[next(iter(self._rows))]

    def drop(self, key: bytes) -> None:
        """Forget a row."""
        self._rows.pop(key, None)

    def drop_all(self, keys: Iterable[bytes]) -> None:
        """Forget many rows."""
        for key in self._rows.keys() & keys:
            del self._rows[key]
