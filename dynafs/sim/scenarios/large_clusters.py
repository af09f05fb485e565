"""Clusters in which a node has a small part of the files, and is asked only about that part."""

import asyncio
from itertools import count, islice

from dynafs.config.sections import DAY_S
from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import HEALING
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import Stage, expect, resume_jobs, scenario, stop_jobs, until


async def _list_all_ways(stage: Stage, node: str) -> None:
    for prefix, delimiter, limit in (("", "", 30), ("", "/", 30), ("a", "", 20), ("", "/", 3)):
        expect(await stage.client.list(node, "demo", prefix, delimiter, limit), f"a listing through {node} failed")


@scenario(WorldOptions(nodes=9, founders=8, caps={"ROWS_MAX": 100}))
async def names_crowd_on_a_few_nodes(stage: Stage) -> None:
    """A run of names has the same owners, which are asked for too few rows. Listings stay exact while one of them is
    down, after it has missed deletes, while the ring changes, and with unequal weights."""
    world = stage.world
    owners = stage.owners("a")
    paths = (f"a{number:04}" for number in count())
    crowded = list(islice((path for path in paths if stage.owners(path) == owners), 28))
    away = owners[0]
    entry_node = stage.non_owner("a")
    for path in (*crowded, "b/1", "b/2", "b/3", "c/1", "d", "e"):
        expect(await stage.put(entry_node, path, path), f"{path} cannot be written")
    await _list_all_ways(stage, entry_node)
    stop_jobs(stage, "handoff", "anti-entropy", "walk")
    world.kill(away)
    await asyncio.sleep(1.0)
    for path in (*crowded[1:9:2], "b/1", "c/1"):
        expect(await stage.client.delete(entry_node, Target("demo", path)), f"{path} cannot be deleted")
    await _list_all_ways(stage, entry_node)
    world.start(away)
    stop_jobs(stage, "handoff", "anti-entropy", "walk")
    await world.wait_connected()
    await _list_all_ways(stage, away)
    await change(stage, Change("join", "n9", weight=3.0), Change("weight", away, weight=0.2))
    ended = asyncio.create_task(settled(stage))
    while not ended.done():
        await _list_all_ways(stage, entry_node)
        await asyncio.sleep(0.3)
    await ended
    # Former owners still have their rows.
    await _list_all_ways(stage, "n9")
    resume_jobs(stage)


@scenario(WorldOptions(nodes=8))
async def stray_outlasts_the_grace_of_a_tombstone(stage: Stage) -> None:
    """A member that is neither owner nor fallback has an old version, as an earlier ring can leave it. The tombstone
    stays until that is handed over."""
    world = stage.world
    key = FileName("demo", "f").key
    first = world.nodes[stage.owners("f")[0]]
    holders = first.services.cluster.owners_and_fallbacks(file_hash(key))
    stranger = next(node for name, node in world.nodes.items() if name not in holders)
    stop_jobs(stage, "walk")
    await stage.put(first.name, "f", "old")
    await asyncio.sleep(1.0)
    await stranger.store.put_record(key, first.store.read_record(key))
    expect(await stage.client.delete(first.name, Target("demo", "f")), "the file cannot be deleted")
    await asyncio.sleep(1.0)
    world.sleep(2 * HEALING.tombstone_grace_s / DAY_S)
    first.services.walker.job.run_now()
    await asyncio.sleep(2.0)
    resume_jobs(stage)
    stranger.services.walker.job.run_now()
    await until(lambda: not stranger.store.read_record(key), poll_s=0.1)
    expect(await stage.get(first.name, "f") and stage.last("f") is None, "the deleted file is back")
    first.services.walker.job.run_now()
    await until(lambda: not first.store.read_record(key), poll_s=0.1)
