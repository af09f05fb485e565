"""Direct access to the rows of a store, to simulate damage, rows of earlier versions and rows that are missing."""

from collections.abc import Iterable, Mapping
from typing import Any

import pytest

from dynafs.admin.export.source import Source
from dynafs.errors import StoreError
from dynafs.local.storage import LocalStore
from dynafs.local.storage.disk import Batch, Index
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from dynafs.local.storage.index.rocks_index import RocksIndex

TREE_FAMILIES = ("by_partition", "trees")


def rocks_family(index: RocksIndex, family: str) -> Any:
    """Return RocksDB's own handle of a family, to flush, tune or measure it."""
    return index._tables[family]


def exported_index(source: Source) -> ReadOnlyIndex:
    """Return the index as an export has opened it."""
    return source._index


def background_errors(index: RocksIndex) -> int:
    """Return how many flushes and compactions have failed in RocksDB's threads."""
    return index._db.property_int_value("rocksdb.background-errors")


def table_files(index: RocksIndex) -> list[dict[str, Any]]:
    """Return the files of an index, as RocksDB describes them."""
    return index._db.live_files()


def fail_index(index: RocksIndex) -> None:
    """Fail a write of the index, as another thread could at any time. The next write reopens the index."""
    with pytest.raises(StoreError), index._writing("write the index"):
        raise OSError


class StoreRows:
    """The index of an open store, without its commit lanes and caches."""

    def __init__(self, store: LocalStore) -> None:
        self.index: Index = store._index
        self.disk = store._disk
        self._recent = store.records._found

    def read(self, family: str) -> dict[bytes, bytes]:
        return dict(self.index.scan(family, b""))

    def tables(self) -> list[dict[str, Any]]:
        """Return the files of a real index, as RocksDB describes them."""
        assert isinstance(self.index, RocksIndex)
        return table_files(self.index)

    def put(self, family: str, rows: Mapping[bytes, bytes]) -> None:
        batch = self.index.batch()
        for key, value in rows.items():
            batch.put(family, key, value)
        self._apply(batch, rows)

    def delete(self, family: str, *keys: bytes) -> None:
        batch = self.index.batch()
        for key in keys:
            batch.delete(family, key)
        self._apply(batch, keys)

    def _apply(self, batch: Batch, keys: Iterable[bytes]) -> None:
        self.index.apply(batch)
        for key in keys:
            self._recent.drop(key)

    def replace(self, family: str, rows: Mapping[bytes, bytes]) -> None:
        """Replace all rows of a family."""
        self.delete(family, *(self.read(family).keys() - rows.keys()))
        self.put(family, rows)

    def corrupt(self, family: str, key: bytes) -> None:
        """Give a row a value that no decoder accepts."""
        self.put(family, {key: b"rot"})

    def drop_trees(self) -> None:
        """Remove all sums and digests of the trees."""
        for family in TREE_FAMILIES:
            self.delete(family, *self.read(family))
