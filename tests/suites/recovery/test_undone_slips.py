"""All nodes start once with a part of their disks missing, old or swapped. Undoing that brings every object back."""

import re
import shutil
import subprocess
import tempfile

import pytest

from dynafs.errors import StoreError, StoreRefused
from dynafs.local.storage.held_index import hold_index, restore_held_index
from dynafs.local.storage.index.read_only_index import confirmed_position
from dynafs.local.storage.index.rocks_index import RocksIndex
from tests.support.cli.in_process import dynafs
from tests.support.recovery.slips import FILES, LATER, crash, start, swap
from tests.support.stored_files import read_back, store
from tests.support.waiting import until


@pytest.mark.parametrize(("part", "is_split"), [("ssd-{}", True), ("{}", True), ("{}/index", False)])
async def test_mounts_that_were_missing_everywhere_return(make_cluster, part, is_split):
    cluster = make_cluster()
    await start(cluster, is_split=is_split)
    # Flushes make the real manifest longer than that of the index which will stand in for it.
    for number in range(6):
        await store(cluster, FILES)
        for name, node in cluster.nodes.items():
            node.store.snapshot_index(cluster.path / f"flushed-{name}-{number}")
    await cluster.stop()
    mounts = {cluster.path / part.format(name): cluster.path / f"away-{name}" for name in cluster.names}
    for mount, away in mounts.items():
        away.mkdir()
        swap(mount, away)
        if not is_split:
            mount.with_name("position").unlink()
    await start(cluster, is_split=is_split)
    await store(cluster, LATER)
    await cluster.stop()
    for mount, away in mounts.items():
        swap(mount, away)
    await start(cluster, is_split=is_split)
    await read_back(cluster, FILES)
    await cluster.stop()
    folders = [cluster.path / "n1", cluster.path / "away-n1", *cluster.path.glob("ssd-n1/aside-*")]
    if is_split:
        await dynafs("storage", "export", *folders, "--to", cluster.path / "out")
        assert (cluster.path / "out/demo/later").read_bytes() == LATER["later"]


@pytest.mark.parametrize("is_running", [False, True])
async def test_logs_that_return_bring_their_objects_back(make_cluster, is_running):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    data = cluster.path / "n1"
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    await store(cluster, FILES)
    await crash(cluster)
    logs = {log: log.rename(cluster.path / log.name) for log in list(data.glob("index/*.log"))}
    await cluster.start()
    await store(cluster, LATER)
    if not is_running:
        await cluster.stop()
    for log, away in logs.items():
        away.rename(log)
    await cluster.stop()
    await cluster.start()
    await read_back(cluster, FILES)
    await cluster.stop()
    code, out, _ = await dynafs("storage", "export", data, "--to", cluster.path / "partial")
    assert code == 1
    aside = re.search(r"name (\S+) too", out)[1]
    await dynafs("storage", "export", data, aside, "--to", cluster.path / "out")
    assert (cluster.path / "out/demo/later").read_bytes() == LATER["later"]


def start_until_killed(data):
    """Take the steps of a start that is killed as soon as RocksDB has opened the index."""
    hold_index(data, confirmed_position(data, data / "index"))
    RocksIndex(data / "index", 8 << 20, 8 << 20).close()


@pytest.mark.parametrize("missing", [None, "*.sst", "MANIFEST-*"])
async def test_unfinished_start_sets_no_complete_index_aside(make_cluster, missing):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    data = cluster.path / "n1"
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    await store(cluster, FILES)
    await crash(cluster)
    if missing:
        file = max(data.glob(f"index/{missing}"))
        away = file.rename(cluster.path / file.name)
        with pytest.raises(StoreError):
            await cluster.launch("n1")
        away.rename(file)
    else:
        start_until_killed(data)
    await cluster.start()
    await read_back(cluster, FILES)
    assert not list(data.glob("aside-*"))


async def test_unfinished_start_is_outdated_once_the_node_has_run(make_cluster):
    """An earlier release, started after a failed upgrade, ignores what that start has left."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    data = cluster.path / "n1"
    await cluster.start()
    await cluster.stop()
    start_until_killed(data)
    left = {path: path.rename(cluster.path / path.name) for path in [data / "aside-held", *data.glob("index/OPENING*")]}
    for files in (FILES, LATER):
        await cluster.start()
        await store(cluster, files)
        await crash(cluster)
    for path, away in left.items():
        away.rename(path)
    await cluster.start()
    await read_back(cluster, FILES | LATER)


async def test_start_after_an_unfinished_one_needs_no_temporary_directory(make_cluster, monkeypatch):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    await store(cluster, FILES)
    await cluster.stop()
    start_until_killed(cluster.path / "n1")
    monkeypatch.setattr(tempfile, "tempdir", str(cluster.path / "missing"))
    await cluster.start()
    await read_back(cluster, FILES)


async def test_earliest_held_index_returns_and_ends_the_wait_of_later_ones(make_cluster):
    """RocksDB had already changed the later ones, so none of them may displace it at another start."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    data = cluster.path / "n1"
    await cluster.start()
    await store(cluster, FILES)
    await crash(cluster)
    logs = {log: log.rename(cluster.path / log.name) for log in list(data.glob("index/*.log"))}
    [manifest] = data.glob("index/MANIFEST-*")
    start_until_killed(data)
    await cluster.start()
    await cluster.stop()
    assert len(list(data.glob("aside-*-lacks-*"))) == 2
    for log, away in logs.items():
        away.rename(log)
    restore_held_index(data, data)
    assert manifest.exists()
    assert not list(data.glob("aside-*-lacks-*"))
    await cluster.start()
    await read_back(cluster, FILES)


@pytest.mark.parametrize("lower_by", [0, 1])
@pytest.mark.parametrize(("is_killed", "starts"), [(False, 1), (False, 3), (True, 0), (True, 3)])
async def test_logs_return_after_starts_with_foreign_ones(make_cluster, lower_by, is_killed, starts):
    """After a foreign log with a lower number, RocksDB would apply the right one on top."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    data, twin = cluster.path / "n1", cluster.path / "twin"
    await cluster.start()
    await cluster.stop()
    # Two copies number their tables and segments alike, so that each can apply the log of the other.
    origin = data.rename(cluster.path / "origin")
    for copy in (data, twin):
        shutil.copytree(origin, copy)
    for files in (FILES, LATER):
        await cluster.start()
        await store(cluster, files)
        await crash(cluster)
        swap(data, twin)
    logs = {log: log.rename(cluster.path / log.name) for log in list(data.glob("index/*.log"))}
    foreign = data / f"index/{int(max(logs).stem) - lower_by:06}.log"
    shutil.copy(max(twin.glob("index/*.log")), foreign)
    if is_killed:
        start_until_killed(data)
    for _ in range(starts):
        with pytest.raises(StoreRefused, match="from another data directory"):
            await cluster.launch("n1")
    assert len(list(data.glob("aside-*"))) <= 2
    for log, away in logs.items():
        away.rename(log)
    await cluster.start()
    await read_back(cluster, FILES)


async def test_index_on_another_file_system_does_not_start_without_its_logs(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    index = cluster.path / "n1/index"
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    await store(cluster, FILES)
    await crash(cluster)
    with tempfile.TemporaryDirectory(dir="/dev/shm") as device:
        index.symlink_to(shutil.move(index, device))
        if index.stat().st_dev == cluster.path.stat().st_dev:
            pytest.skip("needs two file systems")
        logs = [shutil.move(log, device) for log in list(index.glob("*.log"))]
        with pytest.raises(StoreRefused, match="put them back"):
            await cluster.start()
        for log in logs:
            shutil.move(log, index)
        await cluster.start()
        await read_back(cluster, FILES)
        await cluster.stop()


@pytest.mark.parametrize("is_upgraded", [False, True])
async def test_old_index_revives_no_revoked_key(make_cluster, is_upgraded):
    cluster = make_cluster(count=1, n=1, r=1, w=1, storage={"checkpoint_interval_s": 0})
    await cluster.start()
    for key_id in ("revoked-one", "valid-one"):
        assert (await dynafs("key", "create", key_id, "--id", key_id, url=cluster.url()))[0] == 0
    await cluster.stop()
    old = shutil.copytree(cluster.path / "n1/index", cluster.path / "old")
    await cluster.start()
    assert (await dynafs("key", "revoke", "revoked-one", "--yes", url=cluster.url()))[0] == 0
    await cluster.stop()
    if is_upgraded:
        (cluster.path / "n1/revoked-keys").unlink()
        await cluster.start()
        await cluster.stop()
    swap(cluster.path / "n1/index", old)
    await cluster.start()
    _, out, _ = await dynafs("key", "list", url=cluster.url())
    assert ("valid-one" in out, "revoked-one" in out) == (True, False)


async def test_displaced_index_without_missing_objects_raises_no_alarm(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    await store(cluster, FILES)
    await cluster.stop()
    shutil.copytree(cluster.path / "n1/index", cluster.path / "n1/aside-1-old/index")
    await cluster.start()
    await until((cluster.path / "n1/aside-1-old/checked").exists)
    assert (await dynafs("status", url=cluster.url()))[0] == 0


@pytest.mark.parametrize(("part", "cause"), [("index", "belongs to node n2"), ("segments", "another data directory")])
async def test_folder_of_another_node_is_refused(make_cluster, part, cause):
    cluster = make_cluster(count=2, n=1, r=1, w=1)
    await cluster.start()
    files = await store(cluster, {f"f{number}": b"%d" % number * 100_000 for number in range(12)}, w=1)
    await cluster.stop()
    swap(cluster.path / "n1" / part, cluster.path / "n2" / part)
    with pytest.raises(StoreRefused, match=cause):
        await cluster.launch("n1")
    swap(cluster.path / "n1" / part, cluster.path / "n2" / part)
    await cluster.start()
    await read_back(cluster, files)
    assert (await dynafs("status", url=cluster.url()))[0] == 0


@pytest.mark.parametrize("file", ["n1/dynafs.json", "ssd-n1/owner.json"])
async def test_error_for_an_empty_state_file_leads_back(make_cluster, file):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await start(cluster, is_split=True)
    await store(cluster, FILES)
    await cluster.stop()
    (cluster.path / file).write_bytes(b"")
    with pytest.raises(StoreRefused, match="restore the file, or"):
        await start(cluster, is_split=True)
    (cluster.path / file).unlink()
    with pytest.raises(StoreRefused) as refusal:
        await start(cluster, is_split=True)
    subprocess.run(["sh", "-c", refusal.value.message.split("`")[1]], check=True)
    await start(cluster, is_split=True)
    await read_back(cluster, FILES)
    assert (await dynafs("status", url=cluster.url()))[0] == 0


async def test_log_that_returns_without_its_end_does_not_displace_later_writes(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    await store(cluster, {"last": b"the last write"})
    await crash(cluster)
    logs = {log: log.read_bytes() for log in cluster.path.glob("n1/index/*.log")}
    for log in logs:
        log.unlink()
    await cluster.start()
    await store(cluster, LATER)
    await cluster.stop()
    for log, data in logs.items():
        log.write_bytes(data.partition(b"the last write")[0])
    await cluster.start()
    await read_back(cluster, LATER)
