"""A download counts only once it is on the disk.

Each way to download a local file meets a failing disk and a power cut.
"""

import errno
import os
import shutil
import subprocess
from asyncio import to_thread
from contextlib import closing
from pathlib import Path

import msgspec
import pytest

from dynafs.client import durability
from dynafs.client.destination import Destination
from tests.suites.transfers.link import PART
from tests.support.fragile_disk import fragile_disk
from tests.support.local_cluster import shares_cluster
from tests.support.synced_files import SyncedFiles

pytestmark = shares_cluster

WAYS = ("get", "get_folder", "sync_down", "fsspec_get", "fsspec_get_file", "fsspec_get_folder")
CONTENTS = b"contents" * 12_500
DISK_ERROR = "(?i)no space left|input/output error"


@pytest.fixture
def disk(tmp_path, tmp_path_factory):
    with fragile_disk(tmp_path_factory.mktemp("store"), tmp_path / "disk") as mounted:
        (mounted.path / "here").mkdir()
        mounted.sync()
        yield mounted


@pytest.fixture
def file(disk):
    return disk.path / "here/f"


async def stored(ways, bucket, path="here/f"):
    await ways.direct.put(bucket, path, CONTENTS)
    return f"{bucket}/{path}"


def is_whole(file, contents=CONTENTS):
    return file.is_file() and file.read_bytes() == contents


def lose_write(disk, file, contents=CONTENTS):
    """Leave a file that only the page cache has, and whose error has been reported."""
    disk.fail()
    file.write_bytes(contents)
    with file.open("rb") as opened, pytest.raises(OSError, match=DISK_ERROR):
        os.fsync(opened)
    disk.sync()
    disk.recover()


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize("way", WAYS)
async def test_a_download_survives_a_power_cut(ways, own_bucket, disk, file, way, is_new):
    if not is_new:
        file.write_bytes(b"old")
        disk.sync()
    await getattr(ways, way)(file, await stored(ways, own_bucket))
    disk.cut_power()
    assert is_whole(file)


@pytest.mark.parametrize("way", WAYS)
async def test_a_failing_disk_fails_the_download_and_a_second_one_succeeds(ways, own_bucket, disk, file, way):
    """There are enough files for `syncfs`, which reports the first run's error once more."""
    for number in range(10):
        await ways.direct.put(own_bucket, f"here/{number}", b"small")
    name = await stored(ways, own_bucket)
    disk.fail()
    with pytest.raises(OSError, match=DISK_ERROR):
        await getattr(ways, way)(file, name)
    disk.recover()
    await getattr(ways, way)(file, name)
    disk.cut_power()
    assert is_whole(file)


@pytest.mark.parametrize("way", WAYS)
async def test_an_error_that_another_program_saw_first_fails_the_download(ways, disk, file, way, monkeypatch):
    write = Destination.write

    def write_beside_a_sync(self, piece):
        write(self, piece)
        disk.sync()

    monkeypatch.setattr(Destination, "write", write_beside_a_sync)
    disk.fail()
    with pytest.raises(OSError, match=DISK_ERROR):
        await getattr(ways, way)(file, await stored(ways, "plain"))
    assert list(file.parent.iterdir()) == []


async def test_a_second_file_system_in_the_folder_is_synced(ways, own_bucket, disk, file):
    await stored(ways, own_bucket, "disk/here/f")
    await ways.direct.put(own_bucket, "disk/empty/", b"")
    await ways.command("sync", own_bucket, disk.path.parent)
    disk.cut_power()
    assert is_whole(file)
    assert (disk.path / "empty").is_dir()


@pytest.mark.parametrize(("way", "link"), [("get", "here/f"), ("fsspec_get", "here/f"), ("sync_down", "here")])
async def test_the_file_system_behind_a_link_is_synced(ways, own_bucket, tmp_path, disk, way, link):
    (tmp_path / link).parent.mkdir(exist_ok=True)
    (tmp_path / link).symlink_to(disk.path / link)
    await getattr(ways, way)(tmp_path / "here/f", await stored(ways, own_bucket))
    disk.cut_power()
    assert is_whole(disk.path / "here/f")


@pytest.mark.parametrize("way", ["sync_down", "fsspec_get", "fsspec_get_file", "fsspec_get_folder"])
async def test_files_and_new_folders_are_synced_where_syncfs_does_nothing(ways, own_bucket, tmp_path, monkeypatch, way):
    """That is so on FUSE. `SyncedFiles` counts only fsync."""
    for number in range(10):
        await ways.direct.put(own_bucket, f"here/below/{number % 2}/{number}", b"small")
    name = await stored(ways, own_bucket)
    with closing(SyncedFiles(monkeypatch)) as synced:
        await getattr(ways, way)(tmp_path / "new/here/f", name)
        assert synced.unsynced(tmp_path) == []


@pytest.mark.skipif(not (shutil.which("bindfs") and Path("/dev/fuse").exists()), reason="needs bindfs")
async def test_names_survive_on_fuse_that_syncs_no_folders(ways, own_bucket, disk, tmp_path_factory):
    names = [f"here/{number}" for number in range(10)]
    for name in names:
        await stored(ways, own_bucket, name)
    view = tmp_path_factory.mktemp("view")
    await to_thread(subprocess.run, ["bindfs", disk.path, view], check=True)
    try:
        await ways.command("sync", own_bucket, view)
    finally:
        await to_thread(subprocess.run, ["umount", "--lazy", view], check=True)
    disk.cut_power()
    assert [name for name in names if not is_whole(disk.path / name)] == []


async def test_an_equal_file_is_on_the_disk_before_sync_ends(ways, own_bucket, disk, file):
    file.write_bytes(CONTENTS)
    await ways.sync_down(file, await stored(ways, own_bucket))
    disk.cut_power()
    assert is_whole(file)


@pytest.mark.parametrize("kind", ["small", "large", "parts", "uploaded from it"])
async def test_the_page_cache_does_not_hide_a_lost_write(ways, own_bucket, disk, file, kind):
    contents = b"x" * (100 if kind == "small" else 2 * PART)
    name = f"plain/{own_bucket}/f"
    lose_write(disk, file, contents)
    await {"parts": ways.client_upload, "uploaded from it": ways.sync_up}.get(kind, ways.client_put)(file, name)
    await ways.sync_down(file, name)
    disk.cut_power()
    assert is_whole(file, contents)


async def test_a_checksum_from_an_earlier_release_is_verified(ways, own_bucket, disk, file, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    name = f"{own_bucket}/here/f"
    lose_write(disk, file)
    await ways.sync_up(file, name)
    (cache,) = tmp_path.glob("dynafs/checksums/*")
    state, etag, *_ = msgspec.msgpack.decode(cache.read_bytes())["f"]
    cache.write_bytes(msgspec.msgpack.encode({"f": (state, etag)}))
    disk.cut_power()
    assert not is_whole(file)
    await ways.sync_down(file, name)
    assert is_whole(file)


async def test_a_name_whose_sync_failed_is_synced_by_the_next_run(ways, own_bucket, disk, file, monkeypatch):
    fsync = os.fsync

    def fail(_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    def sync_only_drafts(descriptor):
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        (fail if path in (file, file.parent) else fsync)(descriptor)

    name = await stored(ways, own_bucket)
    surplus = file.with_name("surplus")
    surplus.touch()
    with monkeypatch.context() as patch:
        patch.setattr(durability, "_try_syncfs", fail)
        patch.setattr(os, "fsync", sync_only_drafts)
        with pytest.raises(OSError, match=DISK_ERROR):
            await ways.command("sync", "--delete", f"{own_bucket}/here", file.parent)
    assert surplus.exists()
    await ways.sync_down(file, name)
    disk.cut_power()
    assert is_whole(file)


@pytest.mark.parametrize(("old", "new"), [("a", "b"), ("a", "a/b"), ("a/b", "a")])
async def test_a_renamed_file_is_deleted_only_once_its_new_copy_is_on_the_disk(ways, own_bucket, disk, old, new):
    here = disk.path / "here"
    (here / old).parent.mkdir(exist_ok=True)
    (here / old).write_bytes(CONTENTS)
    await stored(ways, own_bucket, new)
    disk.fail()
    with pytest.raises(OSError, match=DISK_ERROR):
        await ways.command("sync", "--delete", own_bucket, here)
    assert is_whole(here / old)
    disk.recover()
    await ways.command("sync", "--delete", own_bucket, here)
    assert list(filter(Path.is_file, here.rglob("*"))) == [here / new]
    disk.cut_power()
    assert is_whole(here / new)


async def test_a_file_in_the_way_stays_if_another_download_fails(ways, own_bucket, tmp_path):
    (tmp_path / "a").write_bytes(CONTENTS)
    for path in ("a/b", "renamed"):
        await stored(ways, own_bucket, path)
    ways.link.plan("GET .*/renamed", "interrupted")
    with pytest.raises(OSError, match="interrupted"):
        await ways.command("sync", "--delete", own_bucket, tmp_path)
    assert is_whole(tmp_path / "a")
    assert list(tmp_path.iterdir()) == [tmp_path / "a"]


@pytest.mark.parametrize("was_there", [True, False])
async def test_a_sound_file_is_neither_read_nor_downloaded_again(ways, own_bucket, tmp_path, monkeypatch, was_there):
    file = tmp_path / "f"
    name = await stored(ways, own_bucket)
    if was_there:
        file.write_bytes(CONTENTS)
    ways.link.plan("no request", "none")
    await ways.sync_down(file, name)
    reads = []
    monkeypatch.setattr("dynafs.cli.files.comparison.etag_of_file", lambda path, _: reads.append(path))
    for way in (ways.sync_down, ways.sync_up, ways.sync_down):
        await way(file, name)
    assert reads == []
    assert ways.link.requests.count(f"GET /v1/files/{name}") == (0 if was_there else 1)
