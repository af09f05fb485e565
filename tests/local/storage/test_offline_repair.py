"""Repairs of a stopped node's index: they lose no record, and keep every index that they replace."""

from contextlib import closing

import pytest

from dynafs.core.wire.segments import chunk_id_of, encode_entry_header
from dynafs.errors import StoreCorrupt, StoreFailed, StoreRefused
from dynafs.local.ports.rows import RECOUNT_FACT
from dynafs.local.storage.checkpoints import Checkpoint
from dynafs.local.storage.directory import DataDirectory
from dynafs.local.storage.index.read_only_index import ReadOnlyIndex, confirmed_position
from dynafs.local.storage.index_asides import contains_position
from dynafs.local.storage.offline_repair import rebuild_index, restore_checkpoint, restore_index, set_index_aside
from tests.support.disks import SETTINGS
from tests.support.storage.contents import UPLOAD
from tests.support.storage.killed_node import CHUNK, LAST_KEY, copy_index, copy_killed, started

pytestmark = pytest.mark.everyday


@pytest.fixture
def data(tmp_path):
    return copy_killed(tmp_path / "data")


def opened(data):
    return DataDirectory(data, "c", "n1", "renewed")


def files_of(index):
    return {path.name: path.read_bytes() for path in index.iterdir()}


def remove(data, pattern):
    for path in data.glob(pattern):
        path.unlink()


async def start(data):
    async with started(data):
        pass


async def test_damaged_current_file_stops_the_start_and_is_repaired(data):
    intact = files_of(data / "index")
    (data / "index/CURRENT").write_bytes(b"rot")
    (data / "checkpoints/20300102T030405.000Z-first").mkdir(parents=True)
    with pytest.raises(StoreFailed, match=r"rebuild-index.*checkpoint of 2030-01-02 03:04:05"):
        await start(data)
    with opened(data) as directory:
        assert [restore_index(directory), restore_index(directory)] == [True, False]
    assert files_of(data / "index").items() >= intact.items()


DAMAGE = {
    "no manifest": (lambda data: remove(data, "index/MANIFEST-*"), "cannot be repaired in place"),
    "outdated": (lambda data: copy_index(data / "index", is_older=True), "has lost writes"),
}


@pytest.mark.parametrize(("damage", "message"), DAMAGE.values(), ids=DAMAGE)
def test_index_that_has_lost_more_is_left_as_it_is(data, damage, message):
    damage(data)
    damaged = files_of(data / "index")
    with opened(data) as directory, pytest.raises(StoreCorrupt, match=message):
        restore_index(directory)
    assert files_of(data / "index") == damaged


async def test_foreign_segment_stops_the_start_until_a_rebuild_forgets_the_former_places(data):
    other = chunk_id_of(b"other")
    (data / "segments/00000001.segment").write_bytes(encode_entry_header(other, UPLOAD, b"b\0p", 5) + b"other")
    with pytest.raises(StoreRefused, match="another data directory"):
        await start(data)
    with opened(data) as directory:
        assert rebuild_index(directory, SETTINGS) == 1
    with closing(ReadOnlyIndex(data / "index")) as index:
        assert [chunk_id for chunk_id, _ in index.scan("chunks", b"")] == [other]
        assert (index.record(LAST_KEY), index.get("node", RECOUNT_FACT.encode())) == (b"record", b"1")


def test_index_that_is_set_aside_is_kept_and_its_node_gets_a_new_generation(data):
    files = files_of(data / "index")
    (data / "position").unlink()
    with opened(data) as directory:
        aside = set_index_aside(directory)
        assert directory.identity.generation != "first"
        assert directory.open_position().reserve_segments(0) == 1
        assert (set_index_aside(directory), restore_index(directory)) == (None, False)
    assert files_of(aside) == files
    assert confirmed_position(data, data / "index") is not None


@pytest.mark.parametrize("is_alone", [False, True])
def test_after_a_restore_only_a_node_with_peers_still_finds_that_it_has_lost_writes(tmp_path, data, is_alone):
    confirmed = confirmed_position(data, data / "index")
    checkpoint = Checkpoint(0, "first", copy_index(tmp_path / "checkpoint/index", is_older=True).parent)
    with opened(data) as directory:
        aside = restore_checkpoint(directory, checkpoint, SETTINGS, is_alone=is_alone)
        assert directory.identity.generation != "first"
    assert confirmed_position(data, data / "index") == (None if is_alone else confirmed)
    assert contains_position(aside / "index", confirmed)
    with closing(ReadOnlyIndex(data / "index")) as index:
        assert (index.record(LAST_KEY), index.chunk(CHUNK).segment) == (b"", 1)
