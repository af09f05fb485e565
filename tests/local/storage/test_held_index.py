"""An index whose logs are missing at a start is preserved, and displaces the live one only once it is complete."""

import errno
import os
import shutil

import pytest

from dynafs.errors import StoreRefused
from dynafs.local.storage.held_index import end_waits, hold_index
from dynafs.local.storage.index.read_only_index import confirmed_position
from dynafs.local.storage.index.rocks_index import RocksIndex
from dynafs.local.storage.index_asides import contains_position
from dynafs.local.storage.index_home import open_directory
from dynafs.local.storage.remains import Remains
from tests.support.storage.failing_disks import failing
from tests.support.storage.killed_node import LAST_KEY, copy_index, copy_killed, settings_of, started


@pytest.fixture
def data(tmp_path):
    """Return a data directory that was copied without the logs of its index."""
    path = copy_killed(tmp_path / "data")
    for log in path.glob("index/*.log"):
        log.unlink()
    return path


def put_logs_back(data, *, is_older=False):
    for log in copy_index(data.with_name("backup"), is_older=is_older).glob("*.log"):
        (data / "index" / log.name).unlink(missing_ok=True)
        log.rename(data / "index" / log.name)


def confirmed(data):
    return confirmed_position(data, data / "index")


def has_last_write_at_next_start(data):
    open_directory(settings_of(data), "renewed").close()
    return contains_position(data / "index", confirmed(data))


def waiting(data):
    return list(data.glob("aside-*-lacks-*"))


async def start_without_logs(data):
    async with started(data) as store:
        assert (store.read_record(LAST_KEY), store.progress.missing) == (b"", confirmed(data))
    assert len(waiting(data)) == 1


async def test_index_comes_back_with_its_complete_logs_and_not_before(data):
    await start_without_logs(data)
    shutil.copytree(*waiting(data), data / waiting(data)[0].name.replace("aside-", "aside-9"))
    assert not has_last_write_at_next_start(data)
    put_logs_back(data, is_older=True)
    assert not has_last_write_at_next_start(data)
    assert (len(waiting(data)), Remains(data, data).unchecked_indexes()) == (2, [])

    put_logs_back(data)
    async with started(data) as store:
        assert (store.read_record(LAST_KEY), store.progress.missing) == (b"record", None)
    # The index that was used meanwhile may have records of its own.
    assert (waiting(data), len(Remains(data, data).unchecked_indexes())) == ([], 1)
    assert not (data / "aside-held").exists()


async def test_logs_that_return_after_the_loss_was_accepted_are_kept_but_displace_nothing(data):
    await start_without_logs(data)
    put_logs_back(data)
    end_waits(data)
    assert not has_last_write_at_next_start(data)
    assert waiting(data) == []
    (kept,) = data.glob("aside-*/index")
    assert contains_position(kept, confirmed(data))


async def test_whole_index_that_is_put_back_ends_the_wait(data):
    await start_without_logs(data)
    copy_index(data / "index")
    assert has_last_write_at_next_start(data)
    assert (waiting(data), Remains(data, data).unchecked_indexes()) == ([], [])


def test_index_waits_for_its_logs_after_a_start_that_was_killed_once_rocksdb_had_opened_it(data):
    hold_index(data, confirmed(data))
    RocksIndex(data / "index", 1 << 20, 1 << 20).close()
    for _ in range(2):
        assert not has_last_write_at_next_start(data)
        assert len(waiting(data)) == 1
    put_logs_back(data)
    assert has_last_write_at_next_start(data)


def test_without_hard_links_a_start_is_refused_until_the_logs_are_back(data, monkeypatch):
    monkeypatch.setattr(os, "link", failing(errno.EPERM))
    with pytest.raises(StoreRefused, match="put them back"):
        hold_index(data, confirmed(data))
    hold_index(data, None)
    put_logs_back(data)
    hold_index(data, confirmed(data))
