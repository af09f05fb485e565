"""Commands that look first and act later leave alone what was written in between."""

import json
import os

import pytest

from dynafs.api.buckets import NewBucket
from dynafs.cli.files import directions
from dynafs.cli.history.purge import Purge
from dynafs.client import DynafsClient, part_upload
from dynafs.core.files.versioning import VersioningMode
from dynafs.errors import ServerRefused
from tests.support.cli.folders import _own_home, files_in, make_folder
from tests.support.cli.in_process import dynafs

__all__ = ["_own_home"]

POLICIES = {
    "strong": NewBucket(),
    "available": NewBucket(consistency="available"),
    "keep-both": NewBucket(consistency="available", conflict="keep-both"),
}


@pytest.fixture
async def client(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        client.services = cluster.nodes["n1"].services
        yield client


@pytest.fixture
def sync(client, monkeypatch):
    """Return a function that runs `sync --delete`, with an action after both sides were compared."""
    mirror = directions.mirror

    async def run(source, target, action):
        async def act_first(*arguments):
            async with DynafsClient(client.url) as other:  # the command has an event loop of its own
                await action(other)
            return await mirror(*arguments)

        monkeypatch.setattr(directions, "mirror", act_first)
        code, out, _ = await dynafs("sync", source, target, "--delete", "--json", url=client.url)
        return code, json.loads(out)

    return run


async def contents(client, bucket):
    return {file.path: await client.get(bucket, file.path) async for file in client.list(bucket)}


@pytest.mark.parametrize("bucket", POLICIES)
async def test_sync_deletes_no_remote_file_that_was_replaced(client, sync, tmp_path, bucket):
    await client.make_bucket(bucket, POLICIES[bucket])
    for path in ("replaced", "surplus", "gone"):
        await client.put(bucket, path, b"old")

    async def change(other):
        await other.put(
            bucket, "replaced", b"theirs", context=(await other.describe(bucket, "replaced")).context or None
        )
        await other.delete(bucket, "gone")

    code, report = await sync(make_folder(tmp_path / "here", {"a": b"a"}), bucket, change)
    assert await contents(client, bucket) == {"a": b"a", "replaced": b"theirs"}
    assert (code, report["deleted"], list(report["failed"])) == (1, ["gone", "surplus"], ["replaced"])
    assert "changed after it was compared" in report["failed"]["replaced"]


@pytest.mark.parametrize("bucket", POLICIES)
async def test_sync_overwrites_no_remote_file_that_was_written(client, sync, tmp_path, monkeypatch, bucket):
    """Small files, and those that go in parts. One that has become equal is no failure."""
    monkeypatch.setattr(part_upload, "PART_SIZE_BYTES", 10)
    await client.make_bucket(bucket, POLICIES[bucket])
    theirs = dict.fromkeys(("created", "large created", "large replaced", "replaced"), b"theirs")
    ours = {
        path: f"our {path}"[: 99 if "large" in path else 9].encode() for path in (*theirs, "equal", "large", "small")
    }
    for path in ("replaced", "large replaced", "large", "small"):
        await client.put(bucket, path, b"old")

    async def change(other):
        for path, body in (theirs | {"equal": ours["equal"]}).items():
            context = (await other.describe(bucket, path)).context if "replaced" in path else ""
            await other.put(bucket, path, body, context=context or None)

    code, report = await sync(make_folder(tmp_path / "here", ours), bucket, change)
    assert await contents(client, bucket) == ours | theirs
    assert (code, sorted(report["failed"])) == (1, sorted(theirs))


async def test_sync_deletes_no_local_file_that_was_changed(client, sync, tmp_path):
    """Deleting one hard link changes the inode of the others, which is no change of their contents."""
    await client.put("demo", "a", b"a")
    here = make_folder(tmp_path / "here", {"edited": b"old", "backdated": b"old", "surplus": b"old"})
    (here / "twin").hardlink_to(here / "surplus")

    async def change(_):
        before = (here / "backdated").stat()
        make_folder(here, {"edited": b"my work", "backdated": b"new"})
        os.utime(here / "backdated", ns=(before.st_atime_ns, before.st_mtime_ns))

    code, report = await sync("demo", here, change)
    assert files_in(here) == {"a": b"a", "backdated": b"new", "edited": b"my work"}
    assert (code, report["deleted"], sorted(report["failed"])) == (1, ["surplus", "twin"], ["backdated", "edited"])


async def test_sync_overwrites_no_local_file_that_was_written(client, sync, tmp_path):
    for path in ("created", "edited", "outdated"):
        await client.put("demo", path, b"remote")
    here = make_folder(tmp_path / "here", {"edited": b"old", "outdated": b"old"})
    mine = dict.fromkeys(("created", "edited"), b"my work")

    async def change(_):
        make_folder(here, mine)

    code, report = await sync("demo", here, change)
    assert files_in(here) == mine | {"outdated": b"remote"}
    assert (code, sorted(report["failed"])) == (1, sorted(mine))


@pytest.mark.parametrize("is_marker", [False, True])
async def test_purge_spares_a_null_version_that_was_written_after_the_listing(client, is_marker):
    await client.put("demo", "f", b"old")
    for mode in (VersioningMode.ENABLED, VersioningMode.SUSPENDED):
        await client.services.versioning.set_mode("demo", mode)
    if is_marker:
        await client.delete("demo", "f")
    purge = Purge(["demo/f"], None, is_recursive=False, bypass_governance=False)
    listed = await purge.find(client)
    await client.put("demo", "f", b"new")
    total = await purge.run(listed, client)
    assert await contents(client, "demo") == {"f": b"new"}
    assert (total.done, total.code) == (0, 1)
    assert not (await purge.run(await purge.find(client), client)).code
    with pytest.raises(ServerRefused):
        await client.get("demo", "f")
