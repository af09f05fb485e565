"""A rule that deletes more than before waits a day. Times are virtual, and the nodes have their default timers."""

import asyncio
from datetime import date

import pytest

from dynafs.core.files.lifecycle import DAY_MS, SETTING, Lifecycle, LifecycleRule
from dynafs.core.files.name import UPLOADS_BUCKET
from dynafs.core.files.versioning import VersioningMode
from dynafs.sim.scenarios.stage import until
from tests.support.simulated.expiry import deleted, left, on_one_node, order, paths, purge, set_rule, start
from tests.support.versioned_world import Bucket


async def deleted_after(cluster, days):
    cluster.world.sleep(days)
    start(cluster)
    await asyncio.sleep(620)
    return deleted(cluster)


async def restart(cluster):
    cluster.world.cut_power("n1")
    cluster.world.start("n1")
    await cluster.world.wait_connected()
    cluster.services = cluster.world.nodes["n1"].services


@pytest.mark.parametrize(
    ("before", "slip"),
    [
        ({"expire_days": 30}, {"expire_days": 3}),
        ({"expire_days": 30}, {"expire_on": date(2020, 1, 1)}),
        ({"expire_days": 3, "prefix": "tmp/"}, {"expire_days": 3}),
        ({"expire_days": 3, "tags": {"a": "b"}}, {"expire_days": 3}),
        ({"expire_days": 3, "is_enabled": False}, {"expire_days": 3}),
        ({"noncurrent_days": 3, "keep_noncurrent": 2}, {"noncurrent_days": 3}),
    ],
    ids=["days", "date", "prefix", "tags", "enabled", "count"],
)
def test_rule_that_deletes_more_waits_a_day_however_often_it_is_stored(before, slip):
    async def test(cluster):
        await cluster.fill_versioned("demo", paths(3))
        await set_rule(cluster, **before)
        assert await deleted_after(cluster, 20) == 0
        await set_rule(cluster, **slip)
        assert await deleted_after(cluster, 0.9) == 0
        renamed = Lifecycle((LifecycleRule(id="renamed", **slip),))
        await cluster.services.bucket_settings.change("demo", SETTING, renamed.stored)
        assert await deleted_after(cluster, 0.1) == 3

    on_one_node(test)()


@on_one_node
async def test_suspending_versioning_makes_expiry_wait(cluster):
    await set_rule(cluster, expire_days=3)
    await cluster.fill("demo", paths(3))
    await asyncio.sleep(1)
    await cluster.services.versioning.set_mode("demo", VersioningMode.ENABLED)
    cluster.world.sleep(20)
    await cluster.services.versioning.set_mode("demo", VersioningMode.SUSPENDED)
    assert await deleted_after(cluster, 0) == 0
    assert "`dynafs versioning demo on`" in (await cluster.services.lifecycle.waits.in_words())[0]
    await cluster.services.versioning.set_mode("demo", VersioningMode.ENABLED)
    assert await deleted_after(cluster, 0) == 3


@on_one_node
async def test_jump_of_the_clock_ends_no_wait(cluster):
    await cluster.fill("demo", paths(3))
    await set_rule(cluster, expire_on=date(2020, 1, 1))
    cluster.world.nodes["n1"].clock.offset_ms += 10 * DAY_MS
    assert await deleted_after(cluster, 0) == 0


@on_one_node
async def test_run_that_was_requested_earlier_leaves_a_later_slip_waiting(cluster):
    await cluster.fill("demo", paths(3))
    await order(cluster, "lifecycle", "start")
    cluster.services.lifecycle.job.pause()
    await asyncio.sleep(60)
    await set_rule(cluster, expire_on=date(2020, 1, 1))
    assert await deleted_after(cluster, 0) == 0
    await order(cluster, "lifecycle", "start")
    assert await deleted_after(cluster, 0) == 3


JOBS = pytest.mark.parametrize(("name", "bucket"), [("lifecycle", "demo"), ("expiry", UPLOADS_BUCKET)])


async def restart_a_month_later(cluster, name, bucket):
    await set_rule(cluster, expire_days=14)
    await cluster.fill(bucket, ["0" * 24])
    await cluster.services.jobs.logbook.write()
    cluster.world.sleep(31)
    await restart(cluster)
    for job in cluster.services.jobs.by_name.values():
        if job.status.name != name:
            job.pause()


@JOBS
def test_nothing_expires_for_ten_minutes_after_a_start(name, bucket):
    async def test(cluster):
        await restart_a_month_later(cluster, name, bucket)
        await asyncio.sleep(590)
        assert await left(cluster, bucket)
        await asyncio.sleep(20)
        assert not await left(cluster, bucket)

    on_one_node(test)()


@JOBS
def test_pause_survives_a_restart(name, bucket):
    async def test(cluster):
        await order(cluster, name, "pause")
        await restart_a_month_later(cluster, name, bucket)
        await asyncio.sleep(700)
        assert await left(cluster, bucket)
        await order(cluster, name, "resume")
        await asyncio.sleep(1)
        assert not await left(cluster, bucket)

    on_one_node(test)()


async def version_ids(cluster):
    """Return those of the bucket, the newest of each object first."""
    return [one.version.version_id for one in (await Bucket(cluster.world).versions())[0]]


@pytest.mark.parametrize("ending", ["resume", "start", "hold"])
def test_versions_are_counted_again_after_a_pause(ending):
    """A hold is the pause that a node takes by itself while it is out."""

    async def test(cluster):
        job = cluster.services.lifecycle.job
        await cluster.fill_versioned("demo", ["f"])
        for _ in range(40):
            await Bucket(cluster.world).put("f")
        await set_rule(cluster, keep_noncurrent=3)
        await order(cluster, "lifecycle", "start")
        await until(lambda: deleted(cluster), 0.001)
        if ending == "hold":
            job.hold(is_on=True)
        else:
            await order(cluster, "lifecycle", "pause")
        await asyncio.sleep(60)
        ids = await version_ids(cluster)
        assert len(ids) > 10
        for version_id in ids[:-6]:
            await purge(cluster, "f", version_id)
        if ending == "hold":
            job.hold(is_on=False)
        else:
            await order(cluster, "lifecycle", ending)
        await asyncio.sleep(60)
        assert await version_ids(cluster) == ids[-6:-2]

    on_one_node(test)()
