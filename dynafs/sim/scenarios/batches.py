"""Deletes of many files in one request, beside other writes of the same files."""

import asyncio
import random

from dynafs.sim.client import SimClient, Target
from dynafs.sim.deleting import delete_many
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.conditions import SMALL_WORLD, restart_some, trouble
from dynafs.sim.scenarios.stage import Stage, expect, resume_jobs, scenario, stop_jobs

PATHS = ("a", "b", "c", "d")


async def _work(stage: Stage, rng: random.Random, number: int) -> None:
    client = SimClient(stage.world, stage.history, f"client{number}", patience_s=6.0)
    pause_s = rng.choice([0.002, 0.02, 0.2])
    for step in range(14):
        node = rng.choice(stage.world.names)
        target = Target("demo", rng.choice(PATHS))
        match rng.choice("wwsrrdd"):
            case "d":
                await delete_many(client, node, [Target("demo", path) for path in rng.sample(PATHS, rng.randint(2, 4))])
            case "r":
                await client.get(node, target)
            case kind:
                await client.put(node, target, f"c{number}.{step}", rng.choice([30, 300]), is_swap=kind == "s")
        await asyncio.sleep(rng.expovariate(1 / pause_s))


@scenario(WorldOptions(nodes=4, partitions=2))
async def batches_of_deletes(stage: Stage) -> None:
    """Clients delete several files at once while others write, replace and read them. Clocks are apart, messages are
    late, repeated and lost, and nodes restart."""
    rng = random.Random(f"{stage.world.options.seed} batches")  # noqa: S311
    for path in PATHS:
        await stage.put("n1", path, f"first {path}")
    trouble(stage, rng)
    clients = [_work(stage, rng, number) for number in range(rng.choice([2, 3, 5]))]
    await asyncio.gather(restart_some(stage, rng, loses_disk=False), *clients)


@scenario(SMALL_WORLD)
async def batch_at_an_owner_that_missed_writes(stage: Stage) -> None:
    """The node that deletes has no copy of one file, an old one of another, and a clock that is behind."""
    await stage.put("n1", "replaced", "old")
    await stage.put("n1", "same", "same")
    stop_jobs(stage, "anti-entropy", "walk")
    stage.world.nodes["n1"].clock.offset_ms = -5000
    stage.world.network.cut(["n2"], ["n1"])
    for path in ("new", "replaced"):
        expect(await stage.put("n2", path, path), "two owners suffice for a write")
    stage.world.network.cuts.clear()
    await _expect_deleted(stage, "new", "replaced", "same")
    resume_jobs(stage)


@scenario(SMALL_WORLD)
async def batch_meets_a_conditional_write(stage: Stage) -> None:
    """A conditional write of one file of a batch begins at another node, at any moment of the batch."""
    rng = random.Random(f"{stage.world.options.seed} meets")  # noqa: S311
    stage.world.nodes["n2"].clock.offset_ms = 300
    other = SimClient(stage.world, stage.history, "other")
    targets = [Target("demo", path) for path in PATHS]
    for number in range(10):
        for target in targets:
            await other.put("n3", target, f"{target.path}{number}", 30)
        deleting = asyncio.create_task(delete_many(stage.client, "n1", targets))
        await asyncio.sleep(rng.uniform(0, 0.003))
        await other.put("n2", targets[1], f"swapped{number}", 30, is_swap=True)
        await deleting
        await other.get(rng.choice(stage.world.names), targets[1])


@scenario(SMALL_WORLD, faults=("power_cut",))
async def power_cut_after_a_batch(stage: Stage) -> None:
    """All nodes lose power as soon as a batch is acknowledged; its files stay deleted."""
    for path in PATHS:
        await stage.put("n1", path, path)
    await asyncio.sleep(0.1)
    for node in stage.world.nodes.values():
        node.disk.conditions.sync_s = 0.2
    # The batch has to queue behind the sync of this write.
    writing = asyncio.create_task(stage.put("n1", "other", "other"))
    await asyncio.sleep(0.05)
    expect(all(await delete_many(stage.client, "n1", [Target("demo", path) for path in PATHS])), "all are deleted")
    stage.world.cut_power(*stage.world.names)
    await writing


async def _expect_deleted(stage: Stage, *paths: str) -> None:
    done = await delete_many(stage.client, "n1", [Target("demo", path) for path in paths])
    expect(all(done), f"each of {paths} is deleted, not {done}")
    for path in paths:
        expect(await stage.get("n3", path) and stage.last(path) is None, f"{path} is gone")
