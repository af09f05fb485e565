"""Slips with lifecycle rules and clocks, which must leave time to undo them."""

import asyncio
import random

from dynafs.background.expiry.pauses import START_HOLD_S
from dynafs.core.files.lifecycle import DAY_MS, Lifecycle, LifecycleRule
from dynafs.core.wire.messages.operations import ControlJob
from dynafs.sim.aging import grow_old, set_rules
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import Stage, expect, scenario

#: Seconds in which a run of the job ends.
RUN_S = 3.0


def _after(days: int) -> Lifecycle:
    return Lifecycle((LifecycleRule(id="all", expire_days=days),))


def _shuffled(stage: Stage) -> list[str]:
    rng = random.Random(f"{stage.world.options.seed} slips")  # noqa: S311
    return rng.sample(stage.world.names, len(stage.world.names))


async def _store(stage: Stage, prefix: str) -> list[str]:
    """Store a file for each node to judge, and let three days pass."""
    paths = sorted({stage.owners(path := f"{prefix}{number}")[0]: path for number in range(50)}.values())
    for path in paths:
        expect(await stage.put("n1", path, path), "a write fails")
    await asyncio.sleep(0.5)
    grow_old(stage.world, stage.history, "demo")
    return paths


async def _left_after_a_run(stage: Stage, paths: list[str], *, ends_hold: bool = True) -> list[str]:
    """Run the lifecycle job as its schedule does, and return the paths that still exist.

    ends_hold: act as if the nodes had been up for ten minutes.
    """
    for name in stage.world.running:
        services = stage.world.nodes[name].services
        if ends_hold:
            services.pauses.started_s -= START_HOLD_S
        services.lifecycle.job.run_soon()
    await asyncio.sleep(RUN_S)
    for path in paths:
        expect(await stage.get(stage.world.running[0], path), f"{path} cannot be read")
    return [path for path in paths if stage.last(path) is not None]


async def _start(stage: Stage, *names: str) -> None:
    stage.world.start(*names)
    await stage.world.wait_connected(*stage.world.running)


@scenario(SMALL_WORLD)
async def mistyped_rule_is_undone(stage: Stage) -> None:
    """A rule of four days becomes one of a day. Only the earlier one acts, also at a node that misses the undoing and
    returns after the wait. Stored again and left alone, the new rule acts after a day."""
    world = stage.world
    first, second, away = _shuffled(stage)[:3]
    await set_rules(world, stage.history, "demo", _after(4))
    old = await _store(stage, "old")
    young = await _store(stage, "young")
    await stage.client.ask(first, lambda one: one.lifecycle.set("demo", _after(1)))
    left = await _left_after_a_run(stage, old + young)
    expect(left == young, f"during the wait, left are {left}")
    world.kill(away)
    await asyncio.sleep(RUN_S)
    await stage.client.ask(second, lambda one: one.lifecycle.set("demo", _after(30)))
    world.sleep(2)
    await _start(stage, away)
    expect(await _left_after_a_run(stage, young) == young, "a rule has deleted after it was undone")
    for node, wanted in ((first, young), (away, [])):
        await stage.client.ask(node, lambda one: one.lifecycle.set("demo", _after(1)))
        world.sleep(0.6)
        expect(await _left_after_a_run(stage, young) == wanted, "the wait does not last one day")


@scenario(SMALL_WORLD, faults=("clock_jump",))
async def rule_through_a_slow_clock(stage: Stage) -> None:
    """The node that stores a rule is two days behind. The rule gets the date of the others."""
    world = stage.world
    slow = _shuffled(stage)[0]
    await _store(stage, "f")
    world.nodes[slow].clock.offset_ms -= 2 * DAY_MS
    await stage.client.ask(slow, lambda one: one.lifecycle.set("demo", _after(1)))
    for node in world.names:
        wait = await stage.client.ask(node, lambda one: one.lifecycle.waits.show("demo"))
        expect(wait.rule_ids, f"the rule does not wait at {node}")
    world.nodes[slow].clock.offset_ms += 2 * DAY_MS


@scenario(SMALL_WORLD, faults=("power_cut",))
async def pause_outlasts_absence_and_restart(stage: Stage) -> None:
    """Expiry is paused while a node is dead, and the others lose power. It is resumed while another one is dead. Even
    then, nothing expires just after a start."""
    world = stage.world
    first, second, away = _shuffled(stage)[:3]
    await set_rules(world, stage.history, "demo")
    paths = await _store(stage, "f")
    expect(await _left_after_a_run(stage, paths, ends_hold=False) == paths, "files expire just after a start")
    world.kill(away)
    await stage.client.ask(first, lambda one: one.node_jobs.control("", ControlJob("lifecycle", "pause")))
    world.cut_power(*world.running)
    await _start(stage, second, away)
    expect(await _left_after_a_run(stage, paths) == paths, "files expire during a pause")
    await stage.client.ask(away, lambda one: one.node_jobs.control("", ControlJob("lifecycle", "resume")))
    await _start(stage)
    expect(not await _left_after_a_run(stage, paths), "files stay after a pause")
    expect(not world.nodes[first].services.lifecycle.job.status.is_paused, "a node has missed the end of a pause")
