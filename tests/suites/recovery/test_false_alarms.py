"""Crashes and moves raise no alarm, and an accepted loss raises no second one."""

import os

import pytest

from dynafs.core.files import FileName
from dynafs.core.wire.segments import chunk_id_of
from tests.support.clocks import set_wall_clocks
from tests.support.live_files import copy_live, drop_attributes
from tests.support.lost_nodes import run, wait_for
from tests.support.recovery.lost_files import FILES, NO_ALARM, assert_readable, put, until_status
from tests.support.recovery.orphans import ALARM, ALONE, QUICK, leave_a_chunk, lose_records, started, until_orphans
from tests.support.recovery.slips import crash, swap
from tests.support.recovery.snapshots import move
from tests.support.stored_files import read_back, running, store
from tests.support.waiting import until


@pytest.mark.parametrize(("count", "moved"), [(1, 1), (3, 1), (3, 3)])
async def test_complete_copies_after_a_crash_raise_no_alarm_and_collect(tmp_path, count, moved):
    async with running(tmp_path, count) as cluster:
        await store(cluster, FILES)
        await cluster.kill(*cluster.names)
        for name in cluster.names[:moved]:
            move(cluster.data(name))
        for name in cluster.names:
            await cluster.launch(name)
            await wait_for(cluster, "status --json", "verdict", at=name)
        await cluster.wait_ready()
        await wait_for(cluster, "status", NO_ALARM)
        await read_back(cluster, FILES)
        await run(cluster, "rm demo/a")
        await run(cluster, "space reclaim")


@pytest.mark.parametrize("is_running", [False, True])
async def test_accepted_loss_raises_no_second_alarm_and_its_index_stays_aside(make_cluster, is_running):
    cluster = make_cluster(healing=QUICK, **ALONE)
    data = cluster.path / "n1"
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    await put(cluster, FILES)
    await crash(cluster)
    logs = {log: log.rename(cluster.path / log.name) for log in list(data.glob("index/*.log"))}
    await cluster.start()
    await until_status(cluster, "degraded", "lost confirmed writes")
    await until(lambda: cluster.nodes["n1"].store.progress.doubt is None)
    if not is_running:
        await cluster.stop()
    (data / "lost-writes").unlink()
    if not is_running:
        await cluster.start()
    found = await until_orphans(cluster, len(FILES))
    assert not found["is_alarming"]
    assert found["nodes"][0]["left_s"] > 6 * 86_400
    later = {"later": b"later"}
    await put(cluster, later)
    await cluster.stop()
    for log, away in logs.items():
        away.rename(log)
    await cluster.start()
    await assert_readable(cluster, later)
    await leave_a_chunk(cluster)
    assert not (await until_orphans(cluster, len(FILES) + 1))["is_alarming"]
    await until_status(cluster, "healthy")


async def test_acceptance_on_one_node_explains_the_orphans_of_all(make_cluster):
    # The status waits for anti-entropy after a restart, which test clusters otherwise put off for an hour.
    cluster = make_cluster(healing=QUICK | {"anti_entropy_after_return_s": 0.2, "anti_entropy_interval_s": 1.0})
    await cluster.start()
    await put(cluster, FILES)
    for node in cluster.nodes.values():
        node.services.jobs["anti-entropy"].pause()
    await lose_records(cluster)
    await until_status(cluster, "degraded", ALARM)
    for node in cluster.nodes.values():
        node.services.jobs["anti-entropy"].resume()
    await cluster.stop("n3")
    (cluster.path / "n3/lost-writes").touch()
    await cluster.start("n3")
    (cluster.path / "n3/lost-writes").unlink()
    await until_status(cluster, "healthy")
    assert all(one["left_s"] > 6 * 86_400 for one in (await until_orphans(cluster, 9))["nodes"])


async def leave_uploads(cluster, count):
    for number in range(count):
        body = os.urandom(2_000)
        key = FileName("demo", f"cut{number}").key
        await cluster.nodes["n1"].store.put_chunk(chunk_id_of(body), os.urandom(16), key, body)


@pytest.mark.parametrize(
    ("is_crash", "has_attributes", "status"),
    [
        (True, True, ["healthy"]),
        (True, False, ["degraded", ALARM]),
        (False, True, ["degraded", "lost confirmed writes"]),
        (False, False, ["degraded", ALARM]),
    ],
)
async def test_many_unindexed_uploads_raise_the_alarm_unless_a_crash_explains_them(
    make_cluster, is_crash, has_attributes, status
):
    """Without a crash, the index and its position file are from a backup. Without attributes, they may be."""
    cluster = await started(make_cluster, **ALONE)
    data = cluster.path / "n1"
    if not is_crash:
        await cluster.stop()
    position = (data / "position").read_bytes()
    copy_live(data / "index", cluster.path / "earlier")
    if not is_crash:
        await cluster.start()
    await leave_uploads(cluster, 100)
    await cluster.stop()
    swap(data / "index", cluster.path / "earlier")
    (data / "position").write_bytes(position)
    if not has_attributes:
        drop_attributes(data / "segments")
    await cluster.start()
    await cluster.stop()
    await cluster.start()
    if is_crash:
        await until_orphans(cluster, 100)
    await until_status(cluster, *status)


async def test_copies_after_a_power_cut_during_uploads_raise_no_alarm(make_cluster):
    cluster = await started(make_cluster, **ALONE)
    data = cluster.path / "n1"
    position = (data / "position").read_bytes()
    copy_live(data / "index", cluster.path / "earlier")
    await leave_uploads(cluster, 3)
    await cluster.stop()
    swap(data / "index", cluster.path / "earlier")
    (data / "position").write_bytes(position)
    move(data)
    drop_attributes(data / "segments")
    await cluster.start()
    await until_orphans(cluster, 3)
    await until_status(cluster, "healthy")


async def test_loss_that_was_accepted_under_a_fast_clock_explains_no_later_one(make_cluster, monkeypatch):
    cluster = make_cluster(healing=QUICK, **ALONE)
    await cluster.start()
    await cluster.stop()
    (cluster.path / "n1/lost-writes").touch()
    set_wall_clocks(monkeypatch, 3_600_000)
    await cluster.start()
    (cluster.path / "n1/lost-writes").unlink()
    await run(cluster, "space reclaim")
    await cluster.stop()
    set_wall_clocks(monkeypatch, 0)
    await cluster.start()
    await put(cluster, FILES)
    await lose_records(cluster)
    await until_status(cluster, "degraded", ALARM)
    await cluster.stop()
    await cluster.start()
    await run(cluster, "space reclaim")
    await until_status(cluster, "degraded", ALARM)
