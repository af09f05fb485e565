"""A store for the contract tests, on a real disk in a temporary directory or on a simulated one."""

import random
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from dynafs.config import StorageSettings
from dynafs.local.storage import LocalStore, open_store_in
from dynafs.local.storage.directory import DataDirectory
from dynafs.sim.environment.disk import DiskConditions, SimDisk
from dynafs.sim.environment.loop import Life
from dynafs.sim.environment.medium import Platter
from dynafs.system import SystemClock
from tests.support.store_rows import StoreRows

SETTINGS = StorageSettings(segment_size_bytes_max=1 << 20, soft_mark=1.0, hard_mark=1.0, reserve_mark=1.0)


class StoreBox(ABC):
    """A disk and its store, which can be closed and reopened."""

    store: LocalStore | None = None

    @abstractmethod
    def open(self) -> LocalStore:
        """Open the store."""

    async def close(self) -> None:
        if self.store is not None:
            store, self.store = self.store, None
            await store.close()

    @property
    def rows(self) -> StoreRows:
        """The raw rows of the open store."""
        assert self.store is not None
        return StoreRows(self.store)

    async def reopen_without_trees(self) -> LocalStore:
        """Reopen the store without its trees, as after an update from an older version; it rebuilds them."""
        assert self.store is not None
        await self.store.put_fact("trees", b"")
        await self.close()
        return self.open()


class PosixBox(StoreBox):
    """A data directory and its store."""

    def __init__(self, path: Path) -> None:
        self.path = path / "data"

    def open(self) -> LocalStore:
        self.store = open_store_in(DataDirectory(self.path, "c", "n1", "generation"), SETTINGS, SystemClock().wall_ms)
        return self.store

    @contextmanager
    def unreadable_index(self) -> Iterator[None]:
        """Make RocksDB report corruption whenever it opens the index in this context."""
        current = self.path / "index" / "CURRENT"
        right = current.read_bytes()
        current.write_bytes(b"rot")
        try:
            yield
        finally:
            current.write_bytes(right)

    def flip_last_byte(self) -> None:
        (segment,) = (self.path / "segments").iterdir()
        data = bytearray(segment.read_bytes())
        data[-1] ^= 1
        segment.write_bytes(data)

    def segment_bytes(self) -> int:
        return sum(file.stat().st_size for file in (self.path / "segments").iterdir())


class SimBox(StoreBox):
    """A simulated disk and its store."""

    def __init__(self, seed: int = 1) -> None:
        self.platter = Platter(random.Random(seed))

    def open(self) -> LocalStore:
        self.life = Life("n1", 1)
        conditions = DiskConditions(write_s=0.0001, sync_s=0.0005, read_s=0.0005)
        self.disk = SimDisk(self.life, self.platter, conditions, random.Random(2))
        self.store = LocalStore(self.disk, SETTINGS, lambda: 1000)
        return self.store

    def flip_last_byte(self) -> None:
        (file,) = self.platter.files.values()
        for content in (file.content, file.synced):
            content[-1] ^= 1

    def segment_bytes(self) -> int:
        return sum(len(file.content) for file in self.platter.files.values())


@pytest.fixture(params=["posix", "sim"])
async def box(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[PosixBox | SimBox]:
    """Return a disk of each kind and close its store after the test."""
    made = PosixBox(tmp_path) if request.param == "posix" else SimBox()
    yield made
    await made.close()


@pytest.fixture
async def posix_box(tmp_path: Path) -> AsyncIterator[PosixBox]:
    """Return a real disk and close its store after the test."""
    made = PosixBox(tmp_path)
    yield made
    await made.close()
