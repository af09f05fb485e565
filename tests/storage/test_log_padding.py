"""Zeros ahead of the index's log: syncs stop growing the file, and a crash still leaves a prefix of the batches."""

import itertools
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from dynafs.storage.index import log_padding
from dynafs.storage.index.log_padding import BLOCK_BYTES, PADDING_BYTES
from dynafs.storage.index.read_only_index import ReadOnlyIndex
from dynafs.storage.index.rocks_index import RocksIndex

MIB = 1 << 20


@pytest.fixture
def index(tmp_path, monkeypatch):
    monkeypatch.setattr(log_padding, "SLOW_SYNCS", 0)
    with closing(RocksIndex(tmp_path / "index", MIB, 4 * MIB)) as opened:
        yield opened


def put(index, number, size_bytes, *, is_synced=True):
    batch = index.batch()
    batch.put("records", b"%04d" % number, b"x" * size_bytes)
    index.apply(batch)
    if is_synced:
        index.sync()


def log_in(home):
    return max(home.glob("index/*.log"))


def numbers(index):
    return [int(key) for key, _ in index.scan("records", b"")]


def test_few_syncs_grow_the_log_also_after_it_was_replaced(index, tmp_path):
    for _ in range(2):
        sizes = set()
        for number in range(20):
            put(index, number, PADDING_BYTES // 15)
            sizes.add(log_in(tmp_path).stat().st_size)
        assert len(sizes) == 2
        index.compact("records", b"")


def test_fast_disk_gets_no_zeros(index, tmp_path, monkeypatch):
    monkeypatch.undo()
    monkeypatch.setattr(log_padding, "SLOW_SYNC_S", 3600)
    for number in range(10):
        put(index, number, 10)
    assert log_in(tmp_path).read_bytes().endswith(b"x")


def test_padded_log_of_concurrent_writers_is_whole_after_a_crash(index, tmp_path):
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda number: put(index, number, 20_000), range(80)))
    copy = shutil.copytree(tmp_path / "index", tmp_path / "copy/index")
    with closing(ReadOnlyIndex(copy)) as read:
        assert (read.damage, numbers(read)) == ("", list(range(80)))
    with closing(RocksIndex(copy, MIB, MIB)) as opened:
        assert numbers(opened) == list(range(80))


def test_power_cut_leaves_a_prefix_whichever_blocks_reached_the_disk(index, tmp_path):
    """The worst case: records start with their blocks, so that nothing but zeros shows that one is missing."""
    put(index, 0, 20_000)
    synced = log_in(tmp_path).read_bytes()
    used_bytes = len(synced.rstrip(b"\0"))
    overhead_bytes = used_bytes - 20_000
    put(index, 1, BLOCK_BYTES - used_bytes - overhead_bytes, is_synced=False)
    for number in 2, 3:
        put(index, number, BLOCK_BYTES - overhead_bytes, is_synced=False)
    written = log_in(tmp_path).read_bytes()
    for case, kept in enumerate(itertools.product((False, True), repeat=3)):
        copy = shutil.copytree(tmp_path / "index", tmp_path / f"{case}/index")
        with log_in(copy.parent).open("r+b") as log:
            for block, is_kept in enumerate(kept):
                log.write((written if is_kept else synced)[block * BLOCK_BYTES :][:BLOCK_BYTES])
        with closing(RocksIndex(copy, MIB, MIB)) as opened:
            assert numbers(opened) == list(range(1 + (*kept, False).index(False))), kept
