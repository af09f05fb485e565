"""A checkpoint is removed only for a verified newer one, and a new one takes no room from clients."""

import os
import shutil
from contextlib import closing
from types import SimpleNamespace

import pytest

from dynafs.config import StorageSettings
from dynafs.errors import StoreCorrupt, StoreFull
from dynafs.local.storage.checkpoints import CheckpointWriter, checkpoints_in
from dynafs.local.storage.directory import DataDirectory
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.storage.contents import write

WEEK_MS = 7 * 86_400_000
DISK_BYTES = 1 << 30
#: Far more than a table of one small row.
MARGIN_BYTES = 100_000


class Node:
    """An open index on a disk whose usage the test sets."""

    def __init__(self, directory, index):
        self.directory = directory
        self.index = index
        self.writer = CheckpointWriter(directory, index.checkpoint, StorageSettings())
        self.free_bytes = DISK_BYTES

    def fill(self, share, spare_bytes=0):
        self.free_bytes = (1 - share) * DISK_BYTES + spare_bytes

    def take(self, now_ms, **options):
        """Write a record named after the time, and take a checkpoint."""
        write(self.index, {b"%d" % now_ms: b"record"})
        list(self.writer.take(now_ms, **options))

    def checkpoints(self):
        return [(one.taken_ms, one.generation) for one in checkpoints_in(self.directory.path)]

    def saved_keys(self):
        with closing(ReadOnlyIndex(self.writer.latest().path / "index")) as index:
            return [key for key, _ in index.scan("records", b"")]

    def tables(self):
        return sorted(self.writer.latest().path.glob("index/*.sst"))


@pytest.fixture
def node(tmp_path, monkeypatch):
    with (
        DataDirectory(tmp_path, "c", "n1", "first") as directory,
        closing(RocksIndex(directory.index_path, 1 << 20, 1 << 20)) as index,
    ):
        made = Node(directory, index)
        monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=DISK_BYTES, free=made.free_bytes))
        yield made


def rot(table):
    """Flip a bit as a disk would, which changes neither size nor time."""
    status = table.stat()
    data = bytearray(table.read_bytes())
    data[0] ^= 1
    table.write_bytes(data)
    os.utime(table, ns=(status.st_atime_ns, status.st_mtime_ns))


def test_last_checkpoint_of_an_earlier_generation_stays_for_a_week_after_its_successor(node):
    folder = node.directory.path / "checkpoints"
    for name in ("19700101T000001.000Z-earlier", "19700101T000002.000Z-first", "notes"):
        (folder / name / "index").mkdir(parents=True)
    node.take(5000)
    node.take(5000 + WEEK_MS - 1)
    assert node.checkpoints() == [(5000 + WEEK_MS - 1, "first"), (1000, "earlier")]
    node.take(5000 + WEEK_MS)
    assert node.checkpoints() == [(5000 + WEEK_MS, "first")]
    node.writer.remove_all()
    assert [path.name for path in folder.iterdir()] == ["notes"]


def test_tables_of_the_last_checkpoint_are_reused_unless_they_are_damaged(node):
    node.take(1)
    (table,) = node.tables()
    inode = table.stat().st_ino
    node.take(2)
    assert node.tables()[0].stat().st_ino == inode

    rot(node.tables()[0])
    node.take(3)
    assert node.saved_keys() == [b"1", b"2", b"3"]


def test_checkpoint_of_a_damaged_index_does_not_replace_the_last_one(node, tmp_path):
    node.take(1)
    saved = {table.name for table in node.tables()}
    write(node.index, {b"damaged": b"record"})
    node.index.checkpoint(tmp_path / "flushed")
    (table,) = (table for table in node.directory.index_path.glob("*.sst") if table.name not in saved)
    rot(table)
    with pytest.raises(StoreCorrupt):
        list(node.writer.take(2))
    assert (node.checkpoints(), node.saved_keys()) == ([(1, "first")], [b"1"])


def test_above_the_soft_mark_only_an_urgent_checkpoint_grows_and_none_at_the_reserve_mark(node):
    marks = StorageSettings()
    node.fill(marks.soft_mark, -1)
    with pytest.raises(StoreFull):
        node.take(1, is_urgent=True)
    node.fill(marks.soft_mark, MARGIN_BYTES)
    node.take(2)

    node.fill(marks.soft_mark, 1)
    with pytest.raises(StoreFull):
        node.take(3)
    node.fill(marks.reserve_mark, -1)
    with pytest.raises(StoreFull):
        node.take(4, is_urgent=True)
    assert node.checkpoints() == [(2, "first")]

    node.fill(marks.hard_mark, 1)
    node.take(5, is_urgent=True)
    assert (node.checkpoints(), node.writer.shared_tables()) == ([(5, "first")], [])
    assert node.saved_keys() == [b"1", b"2", b"3", b"4", b"5"]
