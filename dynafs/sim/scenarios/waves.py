"""Conditional deletes that share their rounds, beside other writes of the same files."""

import asyncio
import random

from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.wire.messages.batches import AcceptWrites
from dynafs.sim.aging import apply_rules, grow_old, set_rules
from dynafs.sim.client import SimClient, Target
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.conditions import SMALL_WORLD, restart_some, trouble
from dynafs.sim.scenarios.stage import Stage, expect, resume_jobs, scenario, stop_jobs, until

#: Seconds in which a run of the job ends.
RUN_S = 2.0


async def _old_files(stage: Stage, count: int) -> tuple[str, list[str]]:
    """Store files that are due; return the node that judges all of them, and their paths."""
    judge = stage.owners("f000")[0]
    paths = [path for number in range(200) if stage.owners(path := f"f{number:03}")[0] == judge][:count]
    await set_rules(stage.world, stage.history, "demo")
    for path in paths:
        expect(await stage.put(judge, path, f"old {path}"), "a write fails")
    await asyncio.sleep(0.1)
    grow_old(stage.world, stage.history, "demo")
    return judge, paths


def _others(stage: Stage, judge: str) -> list[str]:
    return [name for name in stage.world.names if name != judge]


async def _left(stage: Stage, node: str, paths: list[str]) -> list[str]:
    for path in paths:
        expect(await stage.get(node, path), f"{path} cannot be read")
    return [path for path in paths if stage.last(path) is not None]


async def _replace(stage: Stage, rng: random.Random, nodes: list[str], path: str) -> None:
    client = SimClient(stage.world, stage.history, f"client of {path}")
    target = Target("demo", path)
    await client.get(rng.choice(nodes), target)
    await asyncio.sleep(rng.uniform(0, 0.08))
    await client.put(rng.choice(nodes), target, f"new {path}", 30, is_swap=rng.random() < 0.5)
    await client.get(rng.choice(nodes), target)


@scenario(SMALL_WORLD)
async def wave_meets_writes(stage: Stage) -> None:
    """Clients replace files at any moment of the waves that expire them, through nodes whose clocks are behind and
    ahead. With every other seed, messages are late and nodes restart."""
    rng = random.Random(f"{stage.world.options.seed} waves")  # noqa: S311
    judge, paths = await _old_files(stage, 21)
    for name, offset_ms in zip(_others(stage, judge), (-300, 300), strict=True):
        stage.world.nodes[name].clock.offset_ms += offset_ms
    work = [_replace(stage, rng, _others(stage, judge), path) for path in paths]
    if stage.world.options.seed % 2:
        trouble(stage, rng)
        work.append(restart_some(stage, rng, loses_disk=False))
    apply_rules(stage.world, judge)
    await asyncio.gather(*work)


@scenario(SMALL_WORLD)
async def wave_at_an_owner_that_missed_writes(stage: Stage) -> None:
    """The node that expires files has missed the new versions of some. These stay, and the others go."""
    judge, paths = await _old_files(stage, 6)
    others = _others(stage, judge)
    replaced = paths[::2]
    stop_jobs(stage, "anti-entropy", "walk")
    stage.world.network.cut(others[:1], [judge])
    for path in replaced:
        expect(await stage.put(others[0], path, f"new {path}"), "two owners suffice for a write")
    stage.world.network.cuts.clear()
    apply_rules(stage.world, judge)
    await asyncio.sleep(RUN_S)
    left = await _left(stage, others[1], paths)
    expect(left == replaced, f"left are {left}")
    resume_jobs(stage)


@scenario(SMALL_WORLD, faults=("power_cut",))
async def power_cut_after_a_wave(stage: Stage) -> None:
    """All nodes lose power as soon as a wave is acknowledged; its files stay deleted."""
    judge, paths = await _old_files(stage, 5)
    world = stage.world
    status = stage.world.nodes[judge].services.lifecycle.job.status
    for node in world.nodes.values():
        node.disk.conditions.sync_s = 0.05
    apply_rules(world, judge)
    await until(lambda: status.items == len(paths))
    world.cut_power(*world.names)
    world.start()
    stop_jobs(stage, "lifecycle")
    await world.wait_connected()
    expect(not await _left(stage, judge, paths), "an expired file is back")
    resume_jobs(stage)


@scenario(SMALL_WORLD)
async def rule_removed_between_waves(stage: Stage) -> None:
    """A rule is removed after the job has found its files due. No further wave deletes any."""
    judge, paths = await _old_files(stage, 5)
    apply_rules(stage.world, judge)
    await until(lambda: stage.world.nodes[judge].services.lifecycle.job.status.items)
    stop_jobs(stage, "lifecycle")
    await set_rules(stage.world, stage.history, "demo", Lifecycle())
    resume_jobs(stage)
    await asyncio.sleep(RUN_S)
    expect(await _left(stage, judge, paths) == paths[1:], "a rule has deleted files after its removal")


@scenario(SMALL_WORLD)
async def writes_between_the_rounds_of_a_wave(stage: Stage) -> None:
    """Files are replaced between the prepare and the accept of a wave, through a node whose clock is behind. The new
    versions stay."""
    judge, paths = await _old_files(stage, 5)
    writer = _others(stage, judge)[0]
    stage.world.nodes[writer].clock.offset_ms -= 5000
    accepts = Obstacle(stage, "holds", lambda _, request: isinstance(request, AcceptWrites))
    apply_rules(stage.world, judge)
    await accepts.met()
    written = await asyncio.gather(*(stage.put(writer, path, f"new {path}", 30) for path in paths))
    expect(all(written), "a write fails during a wave")
    accepts.lift()
    await asyncio.sleep(RUN_S)
    expect(await _left(stage, writer, paths) == paths, "a wave has deleted a new version")
