"""What transfers may assume of a local file system: which files are the same, and when they are on its disk."""

import ctypes
import errno
import os
from asyncio import to_thread
from pathlib import Path
from threading import Barrier
from types import SimpleNamespace

import pytest

from dynafs.client import durability
from dynafs.client.durability import sync_file_system
from tests.support.cli.folders import files_in, make_folder
from tests.support.local_cluster import shares_cluster

pytestmark = shares_cluster


def swap(one, other):
    aside = one.rename(one.with_name("aside"))
    other.rename(one)
    aside.rename(other)


async def test_sync_tells_apart_files_with_equal_size_and_times(ways, own_bucket, tmp_path):
    for attempt in range(200):
        here = tmp_path / str(attempt)
        for folder in "ab":
            (here / folder).mkdir(parents=True)
        for name, contents in {"a/f": b"1", "b/f": b"2"}.items():
            # `open` would look at the file's times, after which Linux makes them more precise.
            descriptor = os.open(here / name, os.O_WRONLY | os.O_CREAT)
            os.write(descriptor, contents)
            os.close(descriptor)
        if len({(one.stat().st_mtime_ns, one.stat().st_ctime_ns) for one in here.glob("*/f")}) == 1:
            break
    else:
        pytest.skip("this file system gives each file a time of its own")
    await ways.command("sync", here, own_bucket)
    swap(here / "a", here / "b")
    await ways.command("sync", here, own_bucket)
    assert await ways.direct.get(own_bucket, "a/f") == b"2"


async def test_sync_keeps_no_checksum_of_a_file_that_took_the_place_of_another(ways, own_bucket, tmp_path):
    here = make_folder(tmp_path / "here", {"a/f": b"1", "b/f": b"2"})
    await ways.direct.make_bucket(own_bucket)
    ways.link.plan(f"GET /v1/files/{own_bucket}", "none", lambda: to_thread(swap, here / "a", here / "b"))
    await ways.command("sync", here, own_bucket)
    swap(here / "a", here / "b")
    await ways.command("sync", here, own_bucket)
    assert await ways.direct.get(own_bucket, "a/f") == b"1"


@pytest.fixture
def on_sync(monkeypatch):
    """Return a function that sets what is called with each draft that is synced."""
    fsync = os.fsync

    def set_action(action):
        def watched(descriptor):
            path = Path(f"/proc/self/fd/{descriptor}").readlink()
            if path.suffix == ".part":
                action(path)
            fsync(descriptor)

        monkeypatch.setattr(os, "fsync", watched)

    return set_action


@pytest.mark.parametrize("way", ["get", "get_folder", "sync_down", "fsspec_get"])
async def test_a_download_replaces_a_file_only_once_it_is_on_the_disk(ways, tmp_path, on_sync, way):
    """A file system that cannot sync at all still gets it."""
    here = make_folder(tmp_path / "here", {"f": b"old"})
    await ways.direct.put("plain", "here/f", b"new")
    errors = [errno.EIO, errno.EINVAL]

    def fail(draft):
        assert draft.read_bytes() == b"new"
        raise OSError(errors.pop(0), "no sync")

    on_sync(fail)
    with pytest.raises(OSError, match="no sync"):
        await getattr(ways, way)(here / "f", "plain/here/f")
    assert files_in(here) == {"f": b"old"}
    await getattr(ways, way)(here / "f", "plain/here/f")
    assert files_in(here) == {"f": b"new"}


async def test_a_tree_shares_its_syncs(ways, own_bucket, tmp_path, on_sync, monkeypatch):
    """Files wait for the disk together. All their names take one sync, before anything is deleted."""
    old = {f"replaced-{number}": b"old" for number in range(20)}
    new = dict.fromkeys([*old, "added-1", "added-2"], b"new")
    for path, contents in new.items():
        await ways.direct.put(own_bucket, path, contents)
    here = make_folder(tmp_path / "here", old | {"surplus": b""})
    together = Barrier(len(new), timeout=30)
    on_sync(lambda _: together.wait())
    synced = []
    monkeypatch.setattr(durability, "sync_file_system", lambda root: synced.append(files_in(root)))
    for _ in range(2):
        await ways.command("sync", "--delete", own_bucket, here)
    assert synced == [new | {"surplus": b""}]


@pytest.mark.parametrize("way", ["sync", "fsspec"])
async def test_names_that_differ_in_case_need_a_file_system_that_tells_them_apart(ways, tmp_path, monkeypatch, way):
    files = {"a": b"lower", "A": b"upper"}
    for path, contents in files.items():
        await ways.direct.put("plain", f"cases/{path}", contents)

    async def download(folder):
        if way == "sync":
            await ways.command("sync", "plain/cases", folder)
        else:
            await to_thread(ways.fs.get, "plain/cases", str(folder), recursive=True, batch_size=1)

    await download(tmp_path / "ext4")
    assert files_in(tmp_path / "ext4") == files
    stick = tmp_path / "exfat"
    stick.mkdir()
    stat = os.stat

    def stat_without_case(path, **options):  # mounting such a file system takes privileges and a driver
        before, mount, below = str(path).partition("/exfat/")
        return stat(before + mount + below.lower() if mount else path, **options)

    monkeypatch.setattr(os, "stat", stat_without_case)
    with pytest.raises((OSError, ValueError), match=r"same file|name of another file"):
        await download(stick / "copy")


@pytest.mark.parametrize("lacking", ["nothing", "library", "kernel"])
async def test_everything_is_synced_only_where_syncfs_is_missing(tmp_path, monkeypatch, lacking):
    def syncfs(_):
        ctypes.set_errno(errno.ENOSYS)
        return -1 if lacking == "kernel" else 0

    library = SimpleNamespace() if lacking == "library" else SimpleNamespace(syncfs=syncfs)
    monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: library)
    syncs = []
    monkeypatch.setattr(os, "sync", lambda: syncs.append(True))
    sync_file_system(tmp_path)
    assert bool(syncs) == (lacking != "nothing")
