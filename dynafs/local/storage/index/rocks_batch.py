"""Collects writes to the index that RocksDB is to apply atomically.

They are kept in Python, because RocksDB uses up its own batch even if it rejects the write, and a retry needs another.
"""

from typing import Any

from rocksdict import WriteBatch

from dynafs.local.storage.disk import Batch
from dynafs.local.storage.index.resident_rows import RESIDENT_FAMILY
from dynafs.local.storage.index.writers import closed_error


class RocksBatch(Batch):
    """Writes to RocksDB that are applied together."""

    def __init__(self, opening: int) -> None:
        #: `Index.opening` when the batch was begun; the batch is rejected if the index has been reopened since
        self.opening = opening
        #: (family, key, value); without a value for a removal
        self._rows: list[tuple[str, bytes, bytes | None]] = []
        #: {family: number of removed rows}
        self.removals: dict[str, int] = {}
        #: the changes to RESIDENT_FAMILY, of which the index keeps a copy in memory
        self.resident: dict[bytes, bytes | None] = {}

    def put(self, family: str, key: bytes, value: bytes) -> None:
        """Set a value."""
        self._rows.append((family, key, value))
        if family == RESIDENT_FAMILY:
            self.resident[key] = value

    def delete(self, family: str, key: bytes) -> None:
        """Remove a value."""
        self._rows.append((family, key, None))
        if family == RESIDENT_FAMILY:
            self.resident[key] = None
        self.removals[family] = self.removals.get(family, 0) + 1

    def encoded(self, handles: dict[str, Any]) -> Any:
        """Return RocksDB's form of the batch. Raises StoreFailed while the index is being reopened."""
        raw = WriteBatch(raw_mode=True)
        try:
            for family, key, value in self._rows:
                if value is None:
                    raw.delete(key, handles[family])
                else:
                    raw.put(key, value, handles[family])
        except KeyError:
            raise closed_error() from None
        return raw
