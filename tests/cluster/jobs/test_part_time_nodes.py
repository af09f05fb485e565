"""Whole nodes with default intervals, which are switched off between short days."""

import asyncio
import json
import random
import re
import time

import msgspec

from dynafs.background.expiry.pauses import START_HOLD_S
from dynafs.config import HealingSettings
from dynafs.core.files import FileName
from dynafs.sim.aging import set_rules
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.run import run_world
from dynafs.sim.scenarios.stage import LARGE, Stage
from tests.support.cli.in_process import dynafs
from tests.support.clocks import set_wall_clocks
from tests.support.waiting import until

DAY_S = 86_400
SINGLE = WorldOptions(nodes=1, n=1, r=1, w=1)


def simulate(script, options=SINGLE, **healing):
    async def main(world, history):
        world.healing = HealingSettings(**healing)
        world.start()
        await world.wait_connected()
        stage = Stage(world, history)
        assert await stage.put("n1", "file", "file", LARGE)
        await asyncio.sleep(20)
        await script(stage, world.nodes["n1"])

    assert not run_world(options, main).failure


async def restart(stage, after_days, *names):
    """Cut the power, and later run for two minutes."""
    stage.world.cut_power(*stage.world.names)
    await asyncio.sleep(after_days * DAY_S)
    stage.world.start(*names)
    await asyncio.sleep(120)


def test_flipped_bit_is_found_on_the_next_day():
    async def script(stage, node):
        chunk_id = node.platter.rot(random.Random(1))
        await restart(stage, 1)
        assert node.store.scan_quarantine(b"", 10) == [chunk_id]

    simulate(script)


def test_trees_are_rebuilt_once_a_week():
    async def script(stage, node):
        runs = []
        for _ in range(9):
            await restart(stage, 1)
            runs.append(node.services.jobs["tree-rebuild"].status.runs)
        assert runs == [0, 0, 0, 0, 0, 0, 1, 0, 0]

    simulate(script)


def test_lifecycle_rule_is_applied():
    async def script(stage, node):
        await set_rules(stage.world, stage.history, "demo")
        await restart(stage, 3)
        await asyncio.sleep(START_HOLD_S)
        assert await stage.get("n1", "file")
        assert stage.last("file") is None

    simulate(script)


def test_node_that_always_starts_first_removes_its_tombstones():
    async def script(stage, node):
        assert await stage.client.delete("n1", Target("demo", "file"))
        await asyncio.sleep(5)
        await restart(stage, 8, stage.owners("file")[0])
        stage.world.start()
        await asyncio.sleep(120)
        assert not node.store.read_record(FileName("demo", "file").key)

    simulate(script, WorldOptions(), tree_rebuild_interval_s=30.0 * DAY_S)


def test_upgraded_node_keeps_the_date_of_its_walk_and_scrubs_soon():
    async def script(stage, node):
        await node.store.put_fact("jobs", b"")
        await node.store.put_fact("walk_progress", msgspec.msgpack.encode({"finished_ms": node.clock.wall_ms()}))
        await restart(stage, 0)
        assert [node.services.jobs[name].status.runs for name in ("walk", "scrub")] == [0, 1]

    simulate(script)


async def test_status_warns_of_an_overdue_scrub_until_its_command_has_run(make_cluster, monkeypatch):
    cluster = make_cluster(count=1, n=1, r=1, w=1)

    async def start_on(day):
        """Return {warning of the scrub: its action}."""
        await cluster.stop()
        set_wall_clocks(monkeypatch, (day - 34) * DAY_S * 1000)
        await cluster.start()
        problems = json.loads((await dynafs("status", "--json", url=cluster.url()))[1])["problems"]
        return {one["text"]: one["action"] for one in problems if "scrub" in one["text"]}

    assert not await start_on(-1)
    assert not await start_on(30), "it has had no time to catch up"
    warnings = await start_on(34)
    assert list(warnings) == ["the job scrub is overdue on n1: no complete run for 35 days"]
    began_ms = 1000 * time.time()
    command = re.search("`dynafs (.*?)`", *warnings.values())[1]
    assert (await dynafs(*command.split(), url=cluster.url()))[0] == 0
    await until(lambda: cluster.nodes["n1"].services.jobs["scrub"].status.runs)
    assert not await start_on(34)
    assert json.loads((await dynafs("scrub", "--json", url=cluster.url()))[1])["finished_unix_ms"] >= began_ms
    assert re.search(r"\nscrub .* \d+s ago", (await dynafs("jobs", url=cluster.url()))[1])
