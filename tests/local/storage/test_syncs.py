"""Whatever writes real files has synced them when it returns, and before it gives them their final names.

The syncs of a client's write are in `tests/suites/cluster/test_slow_index.py`.
"""

import os
import shutil
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from dynafs.admin.export.run import export_files
from dynafs.cli.operating.encryption import new_key
from dynafs.cli.spec.secret_files import replace_file
from dynafs.client import DynafsClient
from dynafs.errors import StoreCorrupt, StoreRefused
from dynafs.local.ports.progress import Position
from dynafs.local.storage import held_index
from dynafs.local.storage.checkpoints import CheckpointWriter
from dynafs.local.storage.directory import DataDirectory, locked, make_durably, write_durably
from dynafs.local.storage.index.rocks_index import RocksIndex
from dynafs.local.storage.index_asides import bring_back, move_aside
from dynafs.local.storage.index_home import draft_copy, move_index
from dynafs.local.storage.loss_file import PosixLossFile
from dynafs.local.storage.offline_repair import restore_checkpoint
from dynafs.local.storage.position_file import PositionFile
from dynafs.local.storage.posix_disk import PosixSegments
from dynafs.local.storage.progress import run_key
from dynafs.local.storage.remains import Remains
from tests.support.disks import SETTINGS
from tests.support.storage.contents import put
from tests.support.synced_files import SyncedFiles
from tests.support.waiting import until

POSITION = Position("ab" * 8, 7)
TOKEN = "a-token-that-only-tests-use"


@pytest.fixture
def disk(monkeypatch):
    with closing(SyncedFiles(monkeypatch)) as files:
        yield files


@pytest.fixture
def index_files(tmp_path, disk):
    """Return a synced folder with the file names of an index, for code that does not open it."""
    path = tmp_path / "index"
    path.mkdir()
    (path / "CURRENT").write_text("MANIFEST-000005\n")
    (path / "MANIFEST-000005").write_text("tables")
    (path / "000004.log").write_text("batches")
    disk.settle(tmp_path)
    return path


@pytest.fixture
def directory(tmp_path, disk):
    with closing(DataDirectory(tmp_path / "data", "c", "n1", "generation")) as opened:
        yield opened


def index_with_a_row(path):
    index = RocksIndex(path, SETTINGS.cache_size_bytes, SETTINGS.write_buffer_size_bytes)
    batch = index.batch()
    batch.put("node", b"key", b"value")
    index.apply(batch)
    return closing(index)


def test_small_file_in_new_folders(tmp_path, disk):
    path = tmp_path / "a/b/file"
    make_durably(path.parent)
    write_durably(path, b"contents")
    assert disk.at_rename == {path: []}
    assert disk.unsynced(tmp_path) == []


def test_life_of_a_segment(tmp_path, disk):
    segments = PosixSegments(tmp_path)
    with closing(segments.create(1)) as file:
        file.write([memoryview(b"chunk")], 0)
        file.sync()
    assert disk.unsynced(tmp_path) == []
    segments.remove(1)
    assert disk.kept(tmp_path) == {}


def test_record_of_lost_writes(tmp_path, disk):
    file = PosixLossFile(Remains(tmp_path, tmp_path))
    file.create()
    file.write(b"positions")
    assert file.read() == b"positions"
    assert disk.unsynced(tmp_path) == []


def test_position_file(tmp_path, disk, index_files):
    path = tmp_path / "position"
    manifest = index_files / "MANIFEST-000005"
    with closing(PositionFile(path, index_files)) as file:
        file.note_lost_index()
        assert disk.is_synced(path)
        file.reserve_segments(3)
        assert disk.is_synced(path)
        manifest.write_text("more tables")
        file.note(POSITION)
        file.sync()
        assert disk.is_synced(path)
        assert disk.is_synced(manifest)
    # Opening the index will destroy the evidence of this loss.
    manifest.write_text("cut")
    with closing(PositionFile(path, index_files)) as file:
        assert file.noted.commits > POSITION.commits
        assert disk.is_synced(path)


async def test_running_node_syncs_its_position(make_cluster, session, disk):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    async with session.put(cluster.file_url("demo/file"), data=b"contents") as response:
        assert response.status == 201
    await until(lambda: disk.is_synced(cluster.path / "n1/position"))


def test_index_is_set_aside_and_brought_back(tmp_path, disk, index_files):
    aside = move_aside(index_files)
    assert disk.unsynced(tmp_path) == []
    bring_back(aside)
    assert disk.keeps_name(index_files)


def test_held_index_and_a_log_that_returns_to_it(tmp_path, disk, index_files):
    held_index.hold_index(tmp_path, POSITION)
    held_index.release_index(tmp_path, POSITION)
    (held,) = tmp_path.glob("*/index")
    assert disk.keeps_name(held.parent)
    (index_files / "000003.log").write_bytes(run_key(POSITION.run))
    held_index.hold_returned_files(tmp_path)
    assert disk.keeps_name(held / "000003.log")
    assert disk.is_synced(held.parent)


def test_copy_of_a_closed_index(tmp_path, disk, index_files):
    with ExitStack() as stack:
        draft = draft_copy(index_files, tmp_path / "home", stack)
        assert disk.kept(draft / "000004.log") == b"batches"
        assert disk.unsynced(tmp_path) == []


@pytest.fixture
def no_hard_links(monkeypatch):
    def refuse(*_):
        raise PermissionError

    monkeypatch.setattr(os, "link", refuse)


@pytest.mark.usefixtures("no_hard_links")
def test_copy_of_an_open_index_without_hard_links(tmp_path, disk):
    copy = tmp_path / "copy"
    with index_with_a_row(tmp_path / "index") as index:
        index.checkpoint(copy)
    assert list(copy.glob("*.sst"))
    assert disk.at_rename[copy] == []
    assert disk.keeps_name(copy)


def test_checkpoint_is_taken_and_restored(disk, directory):
    with index_with_a_row(directory.index_path) as index:
        writer = CheckpointWriter(directory, index.checkpoint, SETTINGS)
        list(writer.take(1000))
    checkpoint = writer.latest()
    assert disk.at_rename[checkpoint.path.resolve()] == []
    assert disk.keeps_name(checkpoint.path)
    restore_checkpoint(directory, checkpoint, SETTINGS, is_alone=True)
    assert disk.keeps_name(directory.index_path)


@pytest.fixture
def tight_writer(directory, monkeypatch):
    """Return a writer that first links the tables of a checkpoint and then copies them, as on a nearly full disk."""
    monkeypatch.setattr(CheckpointWriter, "_check_room", lambda *_, **__: True)
    with index_with_a_row(directory.index_path) as index:
        yield CheckpointWriter(directory, index.checkpoint, SETTINGS)


def test_checkpoint_on_a_tight_disk(disk, tight_writer):
    list(tight_writer.take(1000))
    assert tight_writer.shared_tables() == []
    assert disk.unsynced(tight_writer.latest().path) == []


def test_copy_that_reads_back_wrong_replaces_no_table_of_a_checkpoint(tight_writer, monkeypatch):
    def damage_tables(_, copy):
        if copy.suffix == ".sst":
            copy.write_bytes(copy.read_bytes()[::-1])

    monkeypatch.setattr(shutil, "copystat", damage_tables)
    with pytest.raises(StoreCorrupt, match="reads back wrong"):
        list(tight_writer.take(1000))
    assert tight_writer.shared_tables()


@pytest.mark.parametrize("is_former", [False, True])
async def test_data_is_set_aside(disk, posix_box, is_former):
    store = posix_box.open()
    await put(store, b"body")
    aside = Path(await store.progress.set_aside(is_former=is_former))
    assert disk.keeps_name(aside)
    # Tables are links to files that RocksDB has synced.
    assert [one for one in disk.unsynced(aside) if not one.endswith(".sst")] == []


@pytest.mark.usefixtures("no_hard_links")
async def test_data_is_set_aside_without_hard_links(disk, posix_box):
    store = posix_box.open()
    await put(store, b"body")
    assert disk.unsynced(Path(await store.progress.set_aside())) == []


async def test_revocation_of_a_key(make_cluster, disk):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN})
    await cluster.launch("n1")
    async with DynafsClient(cluster.url(), TOKEN) as client:
        made = await client.make_key("former", grants={"demo": ["read"]})
        await client.revoke_key(made.key.id)
    path = cluster.path / "n1/revoked-keys"
    assert disk.kept(path) == path.read_bytes() != b""
    assert disk.keeps_name(path)


@pytest.fixture
async def stopped(make_cluster, session):
    """Return a cluster whose only node has stored demo/file."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    async with session.put(cluster.file_url("demo/file"), data=b"contents") as response:
        assert response.status == 201
    await cluster.stop()
    return cluster


def test_index_moves_to_another_device(tmp_path, stopped, disk):
    home = tmp_path / "ssd"
    home.mkdir()
    settings = stopped.settings("n1", storage={"index_dir": str(home)})
    with locked(stopped.path / "n1"), pytest.raises(StoreRefused):
        move_index(settings, "new")
    assert not (home / "index").exists()
    former = move_index(settings, "new")
    assert disk.at_rename[home / "index"] == []
    assert disk.keeps_name(home / "index")
    assert "index" not in disk.kept(former)


def test_export(tmp_path, stopped, disk):
    target = tmp_path / "export"
    list(export_files([stopped.path / "n1"], target))
    assert disk.kept(target / "demo/file") == b"contents"
    assert disk.unsynced(target) == []
    assert disk.keeps_name(target)


def test_files_with_secrets(tmp_path, disk):
    new_key(tmp_path / "master.key")
    assert disk.unsynced(tmp_path) == []
    replace_file(tmp_path / "secret", "text")
    assert disk.at_rename[tmp_path / "secret"] == []
    assert disk.keeps_name(tmp_path / "secret")
