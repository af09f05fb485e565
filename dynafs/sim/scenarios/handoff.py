"""Hinted handoff: fallbacks store what owners miss while they are down."""

import asyncio

from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.sim.checks.checkers import Converged, NothingWasted, holds
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.ring import change, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, resume_jobs, scenario, stop_jobs


@scenario(WorldOptions(nodes=6))
async def hints_bring_back_what_was_missed(stage: Stage) -> None:
    """An owner misses small and large files, overwrites and a delete. Hints alone deliver them, without anti-entropy or
    reads, though its power fails again in the middle. Then no hint is left."""
    paths = [f"f{number}" for number in range(12)]
    for path in paths:
        await stage.put("n1", path, f"{path}.old", SMALL)
    away = stage.owners("f0")[1]
    others = [name for name in stage.world.names if name != away]
    stage.world.cut_power(away)
    await asyncio.sleep(4.0)
    for number, path in enumerate(paths):
        size = (SMALL, LARGE)[number % 2]
        expect(await stage.put(others[number % 5], path, f"{path}.new", size), "a write fails with one owner away")
    expect(await stage.client.delete(others[0], Target("demo", "f0")), "a delete fails with one owner away")
    stop_jobs(stage, "walk", "anti-entropy")
    for pause_s in (1.5, 2.0):
        stage.world.start(away)
        stop_jobs(stage, "walk", "anti-entropy")
        await asyncio.sleep(pause_s)
        stage.world.cut_power(away)
        await asyncio.sleep(5.0)
    stage.world.start(away)
    stop_jobs(stage, "walk", "anti-entropy")
    for _ in range(30):
        await asyncio.sleep(1.0)
        if holds(Converged(), stage.world, stage.history):
            break
    Converged().check(stage.world, stage.history)
    for _ in range(90):
        if holds(NothingWasted(), stage.world, stage.history):
            break
        await asyncio.sleep(1.0)
    NothingWasted().check(stage.world, stage.history)
    resume_jobs(stage)


@scenario(WorldOptions(nodes=5))
async def fallback_restarts_with_hints(stage: Stage) -> None:
    """A fallback stores a hint, loses power, and still delivers the hint."""
    away = stage.owners("f")[0]
    stage.world.cut_power(away)
    await asyncio.sleep(4.0)
    others = [name for name in stage.world.names if name != away]
    expect(await stage.put(others[0], "f", "v", LARGE), "a write fails with one owner away")
    await asyncio.sleep(1.0)
    keepers = [name for name in others if stage.world.nodes[name].platter.index.tables["hints"]]
    expect(keepers, "no node stores hints for an owner that is down")
    stage.world.cut_power(*keepers)
    stage.world.start()
    stop_jobs(stage, "walk", "anti-entropy")
    await stage.world.wait_connected()
    for _ in range(30):
        await asyncio.sleep(1.0)
        if not any(stage.world.nodes[name].platter.index.tables["hints"] for name in stage.world.names):
            break
    Converged().check(stage.world, stage.history)
    resume_jobs(stage)


@scenario(WorldOptions(nodes=5, founders=3), faults=("fill",))
async def nearly_full_cluster_grows(stage: Stage) -> None:
    """The disks are above the soft mark when two nodes join. The old ones free what they do not own any more."""
    world = stage.world
    old = ("n1", "n2", "n3")
    for number in range(12):
        expect(await stage.put("n1", f"f{number}", f"v{number}", LARGE), "a write fails below the hard mark")
    for name in old:
        world.nodes[name].platter.used_share = 0.92
    await change(stage, Change("join", "n4"), Change("join", "n5"))
    await settled(stage)
    await asyncio.sleep(3600.0)
    for name in old:
        tables = world.nodes[name].platter.index.tables
        strays = [one for one in tables["chunks"] if name not in world.owners(one)]
        strays += [one for one in tables["records"] if name not in world.owners(file_hash(one))]
        expect(not strays, f"{name} keeps {len(strays)} records and chunks of others")
        world.nodes[name].platter.used_share = 0.5


@scenario(faults=("fill",))
async def delete_on_full_disks(stage: Stage) -> None:
    """Other programs fill all disks above the last mark. Files can still be deleted, which frees space."""
    expect(await stage.put("n1", "f", "v", LARGE), "a write fails with all nodes up")
    for node in stage.world.nodes.values():
        node.platter.used_share = 0.985
    await asyncio.sleep(1.0)
    expect(not await stage.put("n1", "g", "v", LARGE), "a write succeeds on full disks")
    expect(await stage.client.delete("n1", Target("demo", "f")), "a file cannot be deleted from full disks")
    for node in stage.world.nodes.values():
        node.platter.used_share = 0.5
