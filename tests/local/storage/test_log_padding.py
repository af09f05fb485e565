"""Zeros ahead of the index's log: syncs stop growing the file, and a crash still leaves a prefix of the batches."""

import itertools
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from dynafs.admin.export.source import Source
from dynafs.errors import StoreCorrupt
from dynafs.local.ports.progress import Position
from dynafs.local.storage.checkpoints import read_all_rows
from dynafs.local.storage.index import log_padding
from dynafs.local.storage.index.log_padding import BLOCK_BYTES, PADDING_BYTES
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from dynafs.local.storage.index.rocks_index import RocksIndex
from dynafs.local.storage.position_file import PositionFile
from dynafs.local.storage.progress import run_key
from tests.support.store_rows import exported_index, rocks_family

MIB = 1 << 20
RUN = "01" * 8


@pytest.fixture
def index(tmp_path, monkeypatch):
    monkeypatch.setattr(log_padding, "SLOW_SYNCS", 0)
    with closing(RocksIndex(tmp_path / "index", MIB, 4 * MIB)) as opened:
        yield opened


def put(index, number, size_bytes, *, is_synced=True):
    batch = index.batch()
    batch.put("records", b"%04d" % number, b"x" * size_bytes)
    batch.put("node", run_key(RUN), b"%04d" % (number + 1))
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
        index.compact("records", b"", b"z")


def test_fast_disk_gets_no_zeros(index, tmp_path, monkeypatch):
    monkeypatch.undo()
    monkeypatch.setattr(log_padding, "SLOW_SYNC_S", 3600)
    for number in range(10):
        put(index, number, 10)
    assert not log_in(tmp_path).read_bytes().endswith(b"\0")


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


def crashed(index, home, lost, confirmed, filler=b"\0"):
    """Copy an index of four batches, one in each block, without a range of its log."""
    put(index, 0, 20_000)
    used_bytes = len(log_in(home).read_bytes().rstrip(b"\0"))
    overhead_bytes = used_bytes - 20_000
    index.compact("records", b"", b"z")
    for number in range(4):
        put(index, number, BLOCK_BYTES - overhead_bytes)
    copy = shutil.copytree(home / "index", home / "copy/index").parent
    with log_in(copy).open("r+b") as log:
        log.seek(BLOCK_BYTES + lost.start)
        log.write(filler * len(lost))
    if confirmed:
        with closing(PositionFile(copy / "position", copy / "index")) as file:
            file.note(Position(RUN, confirmed))
    return copy


def exported(data):
    before = log_in(data).read_bytes()
    with ExitStack() as stack:
        index = exported_index(Source(data, stack))
        assert log_in(data).read_bytes() == before
        return bool(index.damage), numbers(index)


TORN = range(4096, 3 * BLOCK_BYTES)
GAPS = [range(512), range(4096, 8192), range(BLOCK_BYTES)]


@pytest.mark.parametrize(("lost", "confirmed"), [(TORN, None), *((one, 1) for one in [TORN, *GAPS])], ids=str)
def test_power_cut_is_no_damage_and_reads_as_the_node_will(index, tmp_path, lost, confirmed):
    copy = crashed(index, tmp_path, lost, confirmed)
    assert exported(copy) == (False, [0])
    with closing(RocksIndex(copy / "index", MIB, MIB)) as opened:
        assert numbers(opened) == [0]


@pytest.mark.parametrize("confirmed", [4, None])
@pytest.mark.parametrize("lost", GAPS, ids=str)
def test_gap_in_what_may_be_confirmed_is_reported_and_salvaged(index, tmp_path, lost, confirmed):
    assert exported(crashed(index, tmp_path, lost, confirmed)) == (True, [0, 2, 3])


def test_torn_confirmed_write_is_reported(index, tmp_path):
    assert exported(crashed(index, tmp_path, TORN, 2)) == (True, [0])


def test_wrong_byte_is_damage_also_beyond_an_outdated_position(index, tmp_path):
    assert exported(crashed(index, tmp_path, range(100, 101), 1, b"y")) == (True, [0, 2, 3])


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("zeros", [1, 6, 7, "beyond the block"])
def test_older_log_may_end_in_any_number_of_zeros(index, tmp_path, zeros, count):
    put(index, 0, 100)
    older = log_in(tmp_path)
    rocks_family(index, "records").flush()
    for number in range(1, count):
        put(index, number, 100)
    copy = shutil.copytree(tmp_path / "index", tmp_path / "copy/index")
    records = older.read_bytes().rstrip(b"\0")
    size_bytes = len(records) + zeros if isinstance(zeros, int) else BLOCK_BYTES + 3
    (copy / older.name).write_bytes(records.ljust(size_bytes, b"\0"))
    assert exported(copy.parent) == (False, list(range(count)))
    with closing(RocksIndex(copy, MIB, MIB)) as opened:
        assert numbers(opened) == list(range(count))


def cut_at_a_switch(index, home, end):
    """Copy an index whose flush has not begun. Batch 0 ends at an offset of the older log, batch 1 follows it, and
    batch 2 is in the newer log. Return the older log."""
    put(index, 0, 20_000)
    overhead_bytes = len(log_in(home).read_bytes().rstrip(b"\0")) - 20_000
    put(index, 0, end - 20_000 - 2 * overhead_bytes + 1)
    assert len(log_in(home).read_bytes().rstrip(b"\0")) == end
    put(index, 1, 100)
    copy = shutil.copytree(home / "index", home / "copy/index")
    older = log_in(copy.parent)
    rocks_family(index, "records").flush()
    put(index, 2, 2 * BLOCK_BYTES)
    shutil.copy(log_in(home), copy)
    return older


@pytest.mark.parametrize("end", [30_000, BLOCK_BYTES - 9, BLOCK_BYTES - 3])
@pytest.mark.parametrize("loss", ["zeros", "shorter", "torn", "none"])
def test_newer_log_counts_only_if_the_older_one_is_whole(index, tmp_path, end, loss):
    older = cut_at_a_switch(index, tmp_path, end)
    data, written = older.parents[1], older.read_bytes()
    kept = {"zeros": written[:end].ljust(len(written), b"\0"), "shorter": written[:end], "torn": written[: end + 20]}
    older.write_bytes(kept.get(loss, written))
    expected = [0, 1, 2] if loss == "none" else [0]
    with closing(PositionFile(data / "position", data / "index")) as file:
        file.note(Position(RUN, 1))
    assert exported(data) == (False, expected)
    for number in 3, 4:
        with closing(RocksIndex(data / "index", MIB, MIB)) as opened:
            assert numbers(opened) == expected
            put(opened, number, 10)
            expected.append(number)


def test_flushed_log_that_was_not_deleted_hides_nothing(index, tmp_path):
    """Its successor was deleted, so the sequence numbers have a hole."""
    put(index, 0, 100)
    oldest = log_in(tmp_path)
    written = oldest.read_bytes()
    for number in 1, 2:
        for family in "records", "node":
            rocks_family(index, family).flush()
        put(index, number, 100)
    copy = shutil.copytree(tmp_path / "index", tmp_path / "copy/index", ignore=shutil.ignore_patterns("*.log"))
    shutil.copy(log_in(tmp_path), copy)
    (copy / oldest.name).write_bytes(written)
    with closing(RocksIndex(copy, MIB, MIB)) as opened:
        assert numbers(opened) == [0, 1, 2]


@pytest.mark.everyday
def test_export_reports_the_lost_end_of_an_older_log_that_may_be_confirmed(index, tmp_path):
    older = cut_at_a_switch(index, tmp_path, 30_000)
    older.write_bytes(older.read_bytes()[:30_000] + bytes(4096))
    assert exported(older.parents[1]) == (True, [0, 2])


@pytest.mark.everyday
def test_torn_log_of_a_checkpoint_is_damage(index, tmp_path):
    with pytest.raises(StoreCorrupt, match="damaged"):
        list(read_all_rows(crashed(index, tmp_path, TORN, None) / "index"))


@pytest.mark.everyday
def test_batches_after_a_gap_stay_in_the_log_for_a_salvage(index, tmp_path):
    for number in range(4):
        put(index, number, BLOCK_BYTES)
    copy = shutil.copytree(tmp_path / "index", tmp_path / "copy/index")
    log = log_in(copy.parent)
    data = log.read_bytes()
    rest = data[2 * BLOCK_BYTES :]
    log.write_bytes(data[:BLOCK_BYTES] + bytes(BLOCK_BYTES) + rest)
    log_padding.mark_gaps(copy)
    assert log.read_bytes().endswith(rest)
