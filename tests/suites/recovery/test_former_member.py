"""A node that was taken out of the ring while it was down is started with its old data."""

import asyncio
import errno
import os
import shutil
from pathlib import Path

import pytest

from dynafs.admin.export.run import export_files
from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.local.storage import posix_root
from tests.support.file_requests import get, put
from tests.support.live_files import copy_live
from tests.support.operating.ring_requests import commit, post, wait_over
from tests.support.waiting import WAIT_S_MAX, until

HEALING = {
    "tombstone_grace_s": 0.1, "walk_interval_s": 0.3, "handoff_interval_s": 0.2, "hint_age_s": 0.1,
    "collection_interval_s": 0.2, "collection_grace_s": 0.4, "reference_age_s": 1.0, "compaction_interval_s": 0.3,
}  # fmt: skip
PATHS = [f"f{number}" for number in range(8)]


async def take_out_n4(session, cluster) -> None:
    await commit(session, cluster.url(), kind="leave", node="n4")
    await wait_over(session, cluster, 2)


async def delete_all(session, cluster, *, is_forgotten=True) -> None:
    for path in PATHS:
        async with session.delete(cluster.file_url(f"demo/{path}")) as response:
            assert response.status == 204
    keys = [FileName("demo", path).key for path in PATHS if is_forgotten]
    await until(lambda: not any(node.store.read_record(key) for node in cluster.nodes.values() for key in keys))


async def hand_over(cluster, *, with_chunks=True) -> None:
    """Wait until n4 has no records and no chunks."""
    store = cluster.nodes["n4"].store
    async with asyncio.timeout(WAIT_S_MAX):
        while (await store.scan_records(b"", 1)).rows or (with_chunks and await store.scan_chunks(b"", 1)):
            await asyncio.sleep(0.05)


def exported(directory, to) -> dict[str, bytes]:
    list(export_files([directory], to))
    return {path.name: path.read_bytes() for path in to.glob("demo/*")}


async def fill(session, cluster) -> dict[str, bytes]:
    files = {path: os.urandom(100_000 if number % 2 else 100) for number, path in enumerate(PATHS)}
    for path, contents in files.items():
        assert await put(session, cluster.file_url(f"demo/{path}?w={len(cluster.nodes) - 1}"), contents) == 201
    return files


async def test_deleted_contents_do_not_return_as_siblings(make_cluster, session) -> None:
    cluster = make_cluster(count=4, healing=HEALING)
    await cluster.start()
    policy = {"consistency": "available", "conflict": "keep-both"}
    async with session.put(f"{cluster.url()}/v1/buckets/demo", json=policy) as response:
        assert response.status == 201
    await fill(session, cluster)
    await cluster.stop("n4")
    await take_out_n4(session, cluster)
    await delete_all(session, cluster)
    files = await fill(session, cluster)

    await cluster.launch("n4")
    await hand_over(cluster)
    for path, contents in files.items():
        assert await get(session, cluster.file_url(f"demo/{path}?r=3")) == (200, contents)


@pytest.mark.parametrize("case", ["deleted long ago", "deleted just now", "restored from a copy"])
async def test_old_machine_keeps_what_the_cluster_lacks(make_cluster, session, tmp_path, events, case) -> None:
    """However long it runs, and although it joins again, an export gives all that it gave before the start."""
    is_forgotten = case != "deleted just now"
    healing = HEALING if is_forgotten else {**HEALING, "tombstone_grace_s": 3600.0}
    cluster = make_cluster(count=4, healing=healing)
    directory = cluster.path / "n4"
    await cluster.start()
    await fill(session, cluster)
    if case == "restored from a copy":
        # The node will take its disk for rolled back, and sweep it for deleted files.
        copy_live(directory, tmp_path / "copy")
    await cluster.stop("n4")
    if case == "restored from a copy":
        shutil.rmtree(directory)
        (tmp_path / "copy").rename(directory)
    before = exported(directory, tmp_path / "before")
    await take_out_n4(session, cluster)
    await delete_all(session, cluster, is_forgotten=is_forgotten)

    await cluster.launch("n4")
    await hand_over(cluster)
    await cluster.stop("n4")
    assert before
    assert exported(directory, tmp_path / "after") == before
    (kept,) = [one["path"] for one in events if one["event"] == "node.data_kept"]

    await cluster.launch("n4")
    await commit(session, cluster.url(), kind="join", node="n4")
    await wait_over(session, cluster, 3)
    assert [(await get(session, cluster.file_url(f"demo/{path}")))[0] for path in PATHS] == [404] * len(PATHS)
    await cluster.stop("n4")
    assert exported(directory if is_forgotten else Path(kept), tmp_path / "joined") == before
    shutil.rmtree(kept)
    assert exported(directory, tmp_path / "discarded") == {}


@pytest.mark.parametrize("is_expelled", [False, True])
async def test_old_machine_without_peers_keeps_hinted_copies(make_cluster, session, tmp_path, is_expelled) -> None:
    """It never gets the current ring, as when the cluster was recovered without it, or founded anew."""
    cluster = make_cluster(count=4)
    await cluster.start()
    await cluster.stop("n3")
    files = await fill(session, cluster)
    keys = [FileName("demo", path).key for path in PATHS]
    await until(lambda: all(map(cluster.nodes["n4"].store.read_record, keys)))
    await cluster.stop("n4")
    before = exported(cluster.path / "n4", tmp_path / "before")
    if is_expelled:
        await cluster.start("n3")
        assert (await post(session, f"{cluster.url()}/v1/ring/expel", node="n4"))[0] == 200
        # A majority decides. Until the third node has learned of it, that one would take the copies.
        await until(lambda: all(one.services.register.state.keys.is_expelled("n4") for one in cluster.nodes.values()))
    else:
        await cluster.stop()

    await cluster.launch("n4", healing=HEALING)
    handoff = cluster.nodes["n4"].services.handoff.job.status
    await until(lambda: handoff.runs >= 3)
    await cluster.stop("n4")
    assert before.keys() >= set(PATHS[::2])
    assert before.items() <= files.items()
    assert exported(cluster.path / "n4", tmp_path / "after") == before


async def test_old_machine_removes_nothing_until_it_can_keep_it(make_cluster, session, tmp_path, monkeypatch) -> None:
    cluster = make_cluster(count=4, healing={"handoff_interval_s": 0.2})
    await cluster.start()
    await fill(session, cluster)
    await cluster.stop("n4")
    before = exported(cluster.path / "n4", tmp_path / "before")
    await take_out_n4(session, cluster)
    await delete_all(session, cluster, is_forgotten=False)

    def no_space(_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patch:
        patch.setattr(posix_root, "new_aside", no_space)
        await cluster.launch("n4")
        handoff = cluster.nodes["n4"].services.handoff.job.status
        await until(lambda: handoff.failures >= 3)
        assert "set the old data aside" in handoff.last_error
    await hand_over(cluster, with_chunks=False)
    await cluster.stop("n4")
    assert exported(cluster.path / "n4", tmp_path / "after") == before


async def test_node_that_leaves_as_planned_keeps_nothing(make_cluster, session) -> None:
    cluster = make_cluster(count=4, healing=HEALING)
    await cluster.start()
    files = await fill(session, cluster)
    await take_out_n4(session, cluster)
    await hand_over(cluster)
    await cluster.stop("n4")
    assert not list((cluster.path / "n4").glob("aside-*"))
    async with DynafsClient(cluster.url()) as client:
        assert {path: await client.get("demo", path) for path in PATHS} == files


async def test_disk_that_was_replaced_under_its_name_keeps_its_files(make_cluster, session, tmp_path, events) -> None:
    """It counts as that member, and catches up with the deletes. Its successor, which began empty, keeps nothing."""
    cluster = make_cluster(healing={**HEALING, "tombstone_grace_s": 3600.0})
    directory, keys = cluster.path / "n3", [FileName("demo", path).key for path in PATHS]
    await cluster.start()
    await fill(session, cluster)
    await until(lambda: all(map(cluster.nodes["n3"].store.read_record, keys)))
    await cluster.stop("n3")
    before = exported(directory, tmp_path / "before")
    directory.rename(tmp_path / "old")
    await cluster.start("n3")
    await delete_all(session, cluster, is_forgotten=False)
    await cluster.stop("n3")
    assert not list(directory.glob("aside-*"))
    shutil.rmtree(directory)
    (tmp_path / "old").rename(directory)

    await cluster.start("n3")
    await until(lambda: cluster.nodes["n3"].services.disk.loss_reason and cluster.nodes["n3"].services.disk.is_complete)
    assert [(await get(session, cluster.file_url(f"demo/{path}", "n3")))[0] for path in PATHS] == [404] * len(PATHS)
    await cluster.stop("n3")
    (kept,) = directory.glob("aside-*")
    assert before.keys() >= set(PATHS[::2])
    assert exported(kept, tmp_path / "after") == before
    assert [one["path"] for one in events if one["event"] == "node.data_kept"] == [str(kept)]
