"""Checkpoints and compactions of the real index."""

import errno
import os
from contextlib import closing

import pytest
from rocksdict import Rdict

from dynafs.errors import StoreFull
from dynafs.local.storage.disk import FAMILIES
from dynafs.local.storage.index import rocks_index
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.store_rows import rocks_family


@pytest.fixture
def index(tmp_path):
    with closing(RocksIndex(tmp_path / "index", 8 << 20, 8 << 20)) as opened:
        yield opened


def write(index, key=b"key") -> None:
    batch = index.batch()
    for family in FAMILIES:
        batch.put(family, key, b"value")
    index.apply(batch)


def test_checkpoint_flushes_nothing_while_it_holds_the_interpreter_lock(index, tmp_path, monkeypatch) -> None:
    """RocksDB's checkpoint flushes what it finds in memory, and no thread of the node runs in the meantime."""
    write(index)
    checkpoint, in_memory = rocks_index.Checkpoint, []

    def observed(database):
        for name in ("rocksdb.num-entries-active-mem-table", "rocksdb.num-entries-imm-mem-tables"):
            in_memory.extend(rocks_family(index, family).property_int_value(name) for family in FAMILIES)
        return checkpoint(database)

    monkeypatch.setattr(rocks_index, "Checkpoint", observed)
    monkeypatch.setattr(os, "link", run_out_of_space)
    index.checkpoint(tmp_path / "copy")
    assert set(in_memory) == {0}
    with closing(ReadOnlyIndex(tmp_path / "copy")) as copy:
        assert {copy.get(family, b"key") for family in FAMILIES} == {b"value"}


@pytest.mark.parametrize("step", ["link", "sendfile"])
def test_checkpoint_is_whole_if_its_files_are_replaced_meanwhile(index, tmp_path, monkeypatch, step) -> None:
    """And it does without RocksDB's checkpoint."""
    write(index)
    original = getattr(os, step)

    def compact_first(*arguments):
        monkeypatch.setattr(os, step, original)
        write(index)
        for family in FAMILIES:
            rocks_family(index, family).compact_range(None, None)
        return original(*arguments)

    monkeypatch.setattr(os, step, compact_first)
    monkeypatch.delattr(rocks_index, "Checkpoint")
    index.checkpoint(tmp_path / "copy")
    with closing(ReadOnlyIndex(tmp_path / "copy")) as copy:
        assert (copy.damage, {copy.get(family, b"key") for family in FAMILIES}) == ("", {b"value"})


def run_out_of_space(*_):
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


@pytest.fixture
def compact(index, tmp_path, monkeypatch):
    """Return a function that compacts all records on a disk without free space, and returns the largest size that the
    ballast kept meanwhile."""
    monkeypatch.setattr(rocks_index, "REOPEN_EVERY_S", 0.0)
    monkeypatch.setattr("dynafs.local.storage.ballast.HOLD_S", 0.0)
    write(index)

    def run(step=lambda: None) -> int:
        kept = []

        def observed(*_):
            kept.append((tmp_path / "ballast").stat().st_size)
            step()

        index.ballast.make_room()
        with monkeypatch.context() as patch:
            patch.setattr(index.ballast, "_free_bytes", lambda: 0)
            patch.setattr(Rdict, "compact_range", staticmethod(observed))
            index.compact("records", b"", b"a", is_last=False)
            index.compact("records", b"a", b"z")
        return max(kept)

    return run


def test_earlier_lack_of_space_does_not_enlarge_the_loan_to_a_compaction(index, compact, monkeypatch) -> None:
    """Another program could take that loan, and with it the room to move a chunk."""
    kept_bytes = compact()
    with monkeypatch.context() as patch:
        patch.setattr(index, "_write_at_once", run_out_of_space)
        with pytest.raises(StoreFull):
            write(index)
    write(index)
    assert compact() == kept_bytes


def test_compaction_that_ran_out_of_space_gets_more_until_it_succeeds(index, compact) -> None:
    kept_bytes = compact()
    with pytest.raises(StoreFull):
        compact(run_out_of_space)
    write(index)
    assert compact() < kept_bytes
    assert compact() == kept_bytes


def test_index_is_not_reopened_while_the_disk_fails_to_sync(index, monkeypatch) -> None:
    """Some file systems report a lack of space only then, and an attempt that fails would end reads too."""
    monkeypatch.setattr(rocks_index, "REOPEN_EVERY_S", 0.0)
    with monkeypatch.context() as patch:
        patch.setattr(Rdict, "write", run_out_of_space)
        with pytest.raises(StoreFull):
            write(index)
    with monkeypatch.context() as patch:
        patch.setattr(os, "fdatasync", run_out_of_space)
        with pytest.raises(StoreFull, match="write to the disk"):
            write(index)
    write(index)
