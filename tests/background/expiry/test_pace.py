"""Deleting keeps pace with writing. Times are virtual, on links with a round trip of 50 ms."""

import asyncio
from datetime import date
from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from dynafs.background.expiry.backlog import Backlog, Tally
from dynafs.config import HealingSettings
from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.lifecycle import SETTING, Lifecycle, LifecycleRule
from dynafs.core.files.name import UPLOADS_BUCKET
from dynafs.errors import Overloaded
from dynafs.objects.gateway.deletion import Removal
from dynafs.sim.assembling import begin_upload
from dynafs.sim.client import Target
from dynafs.sim.environment.links import LinkConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.stage import until
from tests.support.simulated.expiry import deleted, jobs, left, on_one_node, paths, set_rule, start
from tests.support.versioned_world import Bucket
from tools.bench.counted_cluster import with_cluster

ROUND_TRIP_S = 0.05
EXPIRE = {"expire_on": date(2020, 1, 1)}


@pytest.fixture(autouse=True)
def no_waits(monkeypatch):
    monkeypatch.setattr("dynafs.background.expiry.pauses.START_HOLD_S", 0)
    monkeypatch.setattr("tools.bench.counted_cluster.HealingSettings", partial(HealingSettings, lifecycle_wait_s=0))


def on_cluster(test):
    return lambda: with_cluster(3, test, partitions=16)


async def cost(cluster, work):
    """Return the round trips that some work takes, and its requests."""
    network, loop = cluster.world.network, cluster.world.loop
    network.conditions = type(network.conditions)(delay_s=ROUND_TRIP_S / 2, jitter_s=0)
    began_s = loop.time()
    counted = await cluster.count(work)
    return (loop.time() - began_s) / ROUND_TRIP_S, counted.requests.total()


async def scheduled(cluster, items, name="lifecycle"):
    start(cluster, name)
    await until(lambda: deleted(cluster, name) >= items, ROUND_TRIP_S)


@on_cluster
async def test_objects_expire_faster_than_48_clients_write_despite_the_routine_budget(cluster):
    await set_rule(cluster, **EXPIRE)
    await cluster.fill("demo", paths(1500))
    for node in cluster.world.nodes.values():
        # Each step seems to take much processor time, as on a busy node.
        node.clock.processor_s = partial(next, count(0, 0.1))
        node.services.jobs.budget.share = 0.05
    round_trips, requests = await cost(cluster, scheduled(cluster, 1500))
    assert round_trips < 1500 / 48
    assert requests < 1500 / 5
    assert await left(cluster) == []


@pytest.mark.parametrize("rule", [EXPIRE, {"noncurrent_days": 1}], ids=["markers", "versions"])
def test_versioned_objects_expire_in_shared_rounds(rule):
    async def test(cluster):
        await cluster.fill_versioned("demo", paths(300))
        await set_rule(cluster, **rule)
        cluster.world.sleep(days=3)
        round_trips, requests = await cost(cluster, scheduled(cluster, 300))
        assert round_trips < 65
        assert requests < 300
        assert len((await Bucket(cluster.world).versions())[0]) == (900 if rule is EXPIRE else 300)

    on_cluster(test)()


class Entry:
    def __init__(self, listed):
        self.path, self.version_id = listed.path, listed.version.version_id

    async def admit(self):
        return Removal(FileName("demo", self.path), Purge(self.version_id))

    def end(self, outcome):
        assert outcome.version_id == self.version_id


async def long_history(cluster):
    await cluster.fill_versioned("demo", ["f"])
    bucket = Bucket(cluster.world)
    for _ in range(148):
        await bucket.put("f")
    return bucket


@pytest.mark.parametrize(("node", "order"), [("n1", list), ("n2", reversed), ("n3", list)])
def test_versions_of_one_object_are_removed_in_batches(node, order):
    async def test(cluster):
        bucket = await long_history(cluster)
        entries = list(map(Entry, order((await bucket.versions())[0])))
        deletion = cluster.world.nodes[node].services.deletion
        round_trips, requests = await cost(cluster, deletion.delete_many("demo", entries))
        assert round_trips < 60
        assert requests < 150
        assert (await bucket.versions())[0] == []

    on_cluster(test)()


@on_cluster
async def test_versions_of_one_object_expire_in_batches(cluster):
    bucket = await long_history(cluster)
    await set_rule(cluster, noncurrent_days=1)
    cluster.world.sleep(days=3)
    round_trips, _ = await cost(cluster, scheduled(cluster, 149))
    assert round_trips < 65
    assert len((await bucket.versions())[0]) == 1


@on_cluster
async def test_versions_of_one_request_are_removed_in_shared_rounds(cluster):
    await cluster.fill_versioned("demo", paths(150))
    await asyncio.sleep(11)  # changes of objects that another node has just written are forwarded
    entries = list(map(Entry, reversed((await Bucket(cluster.world).versions())[0])))
    round_trips, requests = await cost(cluster, cluster.services.deletion.delete_many("demo", entries))
    assert round_trips < 35
    assert requests < 150
    assert (await Bucket(cluster.world).versions())[0] == []


@on_cluster
async def test_uploads_are_aborted_together_with_their_parts_in_batches(cluster):
    await set_rule(cluster, abort_uploads_days=1)
    begun = [await begin_upload(cluster.services, Target("demo", path), path) for path in paths(45)]
    await cluster.fill(UPLOADS_BUCKET, [FileName.of_part(begun[0][0], number).path for number in range(1, 301)])
    cluster.world.sleep(days=3)
    round_trips, _ = await cost(cluster, scheduled(cluster, 45))
    assert round_trips < 55
    assert await left(cluster, UPLOADS_BUCKET) == []


@on_cluster
async def test_abandoned_parts_expire_in_batches(cluster):
    await cluster.fill(UPLOADS_BUCKET, paths(600, "0" * 24 + "/"))
    cluster.world.sleep(days=8)
    round_trips, requests = await cost(cluster, scheduled(cluster, 600, "expiry"))
    assert round_trips < 600 / 48
    assert requests < 600 / 5
    assert await left(cluster, UPLOADS_BUCKET) == []


@on_cluster
async def test_objects_expire_in_batches_while_a_node_is_dead(cluster):
    await set_rule(cluster, **EXPIRE)
    await cluster.fill("demo", paths(300))
    cluster.world.kill("n3")
    await asyncio.sleep(1)
    round_trips, _ = await cost(cluster, scheduled(cluster, 300))
    assert round_trips < 30


def test_versions_with_inline_contents_expire_on_a_thin_link_without_timeouts(monkeypatch):
    async def test(cluster):
        small = cluster.version
        cluster.version = lambda **fields: replace(small(**fields), inline=bytes(60_000), size_bytes=60_000)
        await cluster.fill_versioned("demo", paths(80))
        await set_rule(cluster, noncurrent_days=1)
        await asyncio.sleep(15)
        cluster.world.sleep(days=3)
        start(cluster)
        await until(lambda: all(job.status.runs for job in jobs(cluster)), 0.5)
        assert deleted(cluster) == 80

    links = dict.fromkeys(("n1", "n2", "n3"), LinkConditions(mbit_per_s=5, delay_s=0.075, queue_s=2))
    monkeypatch.setattr("tools.bench.counted_cluster.WorldOptions", partial(WorldOptions, links=links))
    on_cluster(test)()


@pytest.mark.parametrize("way", ["request", "spec"])
def test_without_the_wait_a_new_rule_takes_effect_on_all_nodes_within_seconds(way):
    async def test(cluster):
        await set_rule(cluster, expire_days=100)
        await cluster.fill("demo", paths(30))
        start(cluster)
        await asyncio.sleep(60)
        rules, services = Lifecycle((LifecycleRule(id="rule", **EXPIRE),)), cluster.services
        if way == "request":
            await services.lifecycle.set("demo", rules)
        else:
            await services.bucket_settings.change("demo", SETTING, rules.stored)
        await asyncio.sleep(15)
        assert await left(cluster) == []

    on_cluster(test)()


def slow_down(cluster):
    """Let each page of a scan take ten seconds; return the list that gets the path after which each begins."""
    store, starts = cluster.world.nodes["n1"].store, []
    list_ranges = store.list_ranges

    async def slowly(bucket, ranges, **options):
        if options.get("is_bulk") and bucket in ("demo", UPLOADS_BUCKET):
            starts.append(ranges[0].after)
            await asyncio.sleep(10)
        return await list_ranges(bucket, ranges, **options)

    store.list_ranges = slowly
    return starts


@on_one_node
async def test_new_rule_does_not_wait_for_the_pass_over_another_bucket(cluster):
    await set_rule(cluster, expire_days=100)
    start(cluster)
    await asyncio.sleep(60)
    await cluster.fill("demo", paths(1000))
    await cluster.fill("full", paths(3))
    slow_down(cluster)
    start(cluster)
    await asyncio.sleep(1)
    await set_rule(cluster, "full", **EXPIRE)
    await asyncio.sleep(25)
    assert await left(cluster, "full") == []


@pytest.mark.parametrize(("name", "bucket"), [("lifecycle", "demo"), ("expiry", UPLOADS_BUCKET)])
def test_run_resumes_after_a_restart(name, bucket):
    async def test(cluster):
        world = cluster.world
        await set_rule(cluster, expire_days=1)
        await asyncio.sleep(15)
        await cluster.run("lifecycle")
        await cluster.fill(bucket, ["f" * 24])
        world.sleep(days=8)
        await cluster.fill(bucket, paths(3000, "0" * 24))
        slow_down(cluster)
        start(cluster, name)
        await asyncio.sleep(400)
        world.kill("n1")
        world.start("n1")
        starts = slow_down(cluster)
        for job in world.nodes["n1"].services.jobs.by_name.values():
            job.pause()
        await scheduled(cluster, 1, name)
        assert starts[0] > b"0" * 24 + b"01000"

    on_one_node(test)()


@pytest.mark.parametrize("due_later", [10, 1001])
def test_warning_about_failed_deletes_counts_those(due_later):
    backlog = Backlog("lifecycle", "n1", bool)
    for due, failed in ((1000, 2), (due_later, 5)):
        backlog.run = Tally(due, failed)
        backlog.end_run()
    [problem] = backlog.problems()
    assert "failed to delete 5 items, the one before 2" in problem.text


async def backlog_warnings(cluster):
    return [one.text for one in (await cluster.services.verdict()).problems if "backlog" in one.text]


@on_one_node
async def test_status_warns_while_clients_write_faster_than_objects_expire(cluster):
    files, delete_if, numbers = cluster.services.files, cluster.services.files.delete_if, count(9999, -1)

    async def outpaced(*arguments):
        await asyncio.sleep(1000)
        await cluster.fill("demo", [str(next(numbers)) for _ in range(2)])
        return await delete_if(*arguments)

    await set_rule(cluster, **EXPIRE)
    await asyncio.sleep(15)
    await cluster.fill("demo", ["a", "b"])
    files.delete_if = outpaced
    start(cluster)
    await asyncio.sleep(1900)
    assert await backlog_warnings(cluster) == []
    await asyncio.sleep(200)
    assert await backlog_warnings(cluster) == [
        "the backlog of the job lifecycle grows: a run has found 4 items to delete, the one before 2"
    ]
    files.delete_if = delete_if
    await asyncio.sleep(1000)
    await cluster.run("lifecycle")
    assert await backlog_warnings(cluster) == []


@on_one_node
async def test_status_warns_when_more_and_more_deletes_fail(cluster):
    async def refused(*_):
        raise Overloaded("busy")

    await set_rule(cluster, **EXPIRE)
    await asyncio.sleep(15)
    cluster.services.files.delete_if = refused
    for warnings, path in enumerate("ab"):
        await cluster.fill("demo", [path])
        start(cluster)
        await asyncio.sleep(1)
        assert len(await backlog_warnings(cluster)) == warnings


@on_one_node
async def test_due_versions_do_not_wait_for_later_pages(cluster):
    """A user may remove a newer version meanwhile, after which the rule protects them."""
    await cluster.fill("demo", paths(200, "z"))
    await cluster.fill_versioned("demo", paths(3))
    await set_rule(cluster, noncurrent_days=1)
    await asyncio.sleep(15)
    cluster.world.sleep(days=3)
    slow_down(cluster)
    await scheduled(cluster, 1)
    await asyncio.sleep(1)
    assert deleted(cluster) == 3
