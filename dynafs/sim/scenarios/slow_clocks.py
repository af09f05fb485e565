"""Clocks that go back, and locks under clocks that are wrong in either direction."""

import asyncio
import random
from collections.abc import Sequence

from dynafs.admin.maintenance.date_confirmation import utc_date
from dynafs.config.sections import DAY_S
from dynafs.core.files import FileName
from dynafs.core.files.history.locks import Lock, Retention
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.versioning import DefaultRetention, RetentionMode, VersioningMode
from dynafs.services import Services
from dynafs.sim.aging import apply_rules, grow_old, set_rules
from dynafs.sim.checks.locks_hold import LocksHold, read_version
from dynafs.sim.run import wait_quiet
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import Stage, expect, scenario
from dynafs.sim.scenarios.wrong_clocks import DAY_MS, HOUR_MS, YEAR_MS, catch_up, set_clocks

#: Of default retentions and lifecycle rules.
DAYS = 90
RULES = Lifecycle((LifecycleRule(id="all", expire_days=DAYS),))
VERSION_RULES = Lifecycle((LifecycleRule(id="old", noncurrent_days=DAYS),))


async def _locked_buckets(stage: Stage) -> LocksHold:
    """Create `vault`, whose settings never change, and `locked`, which has a default retention."""

    async def create(services: Services) -> None:
        for bucket in ("vault", "locked"):
            await services.versioning.make_locked(bucket, services.buckets.default)
        await services.versioning.set_lock("locked", DefaultRetention(RetentionMode.COMPLIANCE, DAYS))

    await stage.client.ask("n1", create)
    stage.history.locked |= {"vault", "locked"}
    return LocksHold(stage.world, stage.history)


async def _put_locked(stage: Stage, locks: LocksHold, node: str, value: str) -> bool:
    """Write a version with a retention of its own, and one with the default. Return whether both were acknowledged."""
    own = Lock(Retention(RetentionMode.COMPLIANCE, round(1000 * (stage.world.true_s() + DAYS * DAY_S))))
    first = await locks.put(node, FileName("vault", "f"), f"own {value}", own)
    return bool(await locks.put(node, FileName("locked", "f"), f"default {value}", default_days=DAYS) and first)


async def _apply_rules(stage: Stage) -> None:
    await asyncio.sleep(2.0)
    for node in stage.world.names:
        apply_rules(stage.world, node)
    await asyncio.sleep(10.0)


async def _replace_disk(stage: Stage, node: str) -> None:
    stage.world.kill(node)
    stage.world.nodes[node].replace_disk()
    stage.world.start(node)
    await stage.world.wait_connected()
    await asyncio.sleep(90.0)


async def _start(stage: Stage, nodes: Sequence[str]) -> None:
    stage.world.start(*nodes)
    await stage.world.wait_connected()


@scenario(SMALL_WORLD, faults=("lost_disk",))
async def clocks_go_back(stage: Stage) -> None:
    """All clocks go back by months, at a restart or without one. One node has coordinated no write before; one may be
    off all the time, or get a new disk. After the correction, locks and lifetimes last as long as they should."""
    world = stage.world
    rng = random.Random(f"{stage.world.options.seed} slow clocks")  # noqa: S311
    locks = await _locked_buckets(stage)
    busy = "n1"
    other, idle = rng.sample(["n2", "n3"], 2)
    await set_rules(world, stage.history, "demo", RULES)
    await set_rules(world, stage.history, "history", Lifecycle(()))
    await stage.client.ask(busy, lambda one: one.versioning.set_mode("history", VersioningMode.ENABLED))
    await set_rules(world, stage.history, "history", VERSION_RULES)
    stage.history.locked.add("history")
    replaced = await locks.put(busy, FileName("history", "f"), "replaced")
    world.sleep(DAYS + 10)
    expect(await _put_locked(stage, locks, busy, "before") and await stage.put(busy, "f", "before"), "a write fails")
    await asyncio.sleep(1.0)
    case = ("off", "new disk", "plain")[world.options.seed % 3]
    absent = [other] if case == "off" else []
    world.kill(*absent)
    present = [name for name in world.names if name not in absent]
    await set_clocks(stage, present, -rng.choice([120, 150]) * DAY_MS, restarts=rng.random() < 0.5)
    if case == "new disk":
        await _replace_disk(stage, other)
    for node in rng.sample(present, len(present)):
        expect(await _put_locked(stage, locks, node, f"behind {node}"), "a locked write fails though the clocks agree")
        expect(await stage.put(node, "f", f"behind {node}"), "a write fails though the clocks agree")
    paths = [f"new/{number}" for number in range(6)]
    for path in paths:
        expect(await stage.put(rng.choice(present), path, "young"), "a write fails though the clocks agree")
    expect(await locks.put(idle, FileName("history", "f"), "successor"), "a version cannot be written")
    status = await stage.client.ask(idle, lambda one: one.verdict())
    expect("went back" in status.problems[0].text, f"the status begins with: {status.problems[0].text}")
    await asyncio.sleep(1.0)
    await set_clocks(stage, present, 0, restarts=rng.random() < 0.5)
    await _start(stage, absent)
    world.sleep(2)
    await _apply_rules(stage)
    for path in ("f", *paths):
        expect(await stage.get(busy, path) and stage.last(path), f"{path} has expired after two days")
    assert replaced is not None
    await stage.client.ask(busy, lambda one: read_version(FileName("history", "f"), replaced.version_id, one))
    world.sleep(DAYS - 3)
    await locks.check()
    grow_old(world, stage.history, "demo")
    await _apply_rules(stage)
    for path in paths:
        expect(await stage.get(busy, path) and not stage.last(path), f"{path} outlives its rule")
    await wait_quiet(world)


@scenario(SMALL_WORLD)
async def clock_of_an_idle_node_goes_back(stage: Stage) -> None:
    """Only the clock of a node that has coordinated no write goes back, and stays so. Whatever it writes then is as
    young for the others as it really is."""
    world = stage.world
    paths = [f"new/{number}" for number in range(6)]
    await set_rules(world, stage.history, "demo", RULES)
    world.sleep(DAYS + 40)
    expect(await stage.put("n1", "f", "before"), "a write fails")
    await asyncio.sleep(1.0)
    await set_clocks(stage, ["n2"], -120 * DAY_MS, restarts=world.options.seed % 2 == 0)
    written = [path for path in paths if await stage.put("n2", path, "young")]
    await _apply_rules(stage)
    for path in written:
        expect(await stage.get("n1", path) and stage.last(path), f"{path} has expired at once")
    await set_clocks(stage, ["n2"], 0)
    await wait_quiet(world)


@scenario(SMALL_WORLD)
async def clocks_are_unset(stage: Stage) -> None:
    """All nodes boot in 1970. Each can replace an object, before and after the clocks are set."""
    world = stage.world
    expect(await stage.put("n1", "f", "before"), "a write fails")
    for offset_ms in (HOUR_MS - round(1000 * world.true_s()), 0):
        await set_clocks(stage, world.names, offset_ms, restarts=offset_ms < 0 or world.options.seed % 2 == 0)
        for node in world.names:
            expect(await stage.put(node, "f", f"{node} {offset_ms}"), "a write fails though the clocks agree")
            expect(await stage.get("n1", "f"), "a read fails")
    await wait_quiet(world)


@scenario(SMALL_WORLD)
async def locks_outlast_clocks_that_are_ahead(stage: Stage) -> None:
    """One clock or all of them run ahead, for minutes or for days, and are corrected; one node coordinates no writes.
    Locks end early only as the manual says. Once the date is confirmed, they are no longer than asked for."""
    world = stage.world
    rng = random.Random(f"{stage.world.options.seed} fast clocks")  # noqa: S311
    locks = await _locked_buckets(stage)
    writers = ["n1", rng.choice(["n2", "n3"])]
    expect(await _put_locked(stage, locks, "n1", "before"), "a write fails")
    wrong = rng.sample(world.names, (3, 1)[world.options.seed % 4 == 3])
    ahead_ms = rng.choice([2 * HOUR_MS, 60 * DAY_MS, 10 * YEAR_MS])
    is_long = world.options.seed % 2 == 1
    await set_clocks(stage, wrong, ahead_ms, restarts=rng.random() < 0.5)
    for step in range(2):
        for node in writers:
            await _put_locked(stage, locks, node, f"ahead {step} {node}")
        await locks.try_to_purge()
        if is_long and len(wrong) > 1:
            locks.excuse(world.true_s() + 4 * DAY_S + ahead_ms / 1000)
        world.sleep(2 if is_long else 0)
    await set_clocks(stage, wrong, 0, restarts=rng.random() < 0.5)
    await asyncio.sleep(2.0)
    for node in writers:
        expect(await _put_locked(stage, locks, node, f"corrected {node}"), "a write fails after the correction")
    await locks.check()
    if len(wrong) > 1:
        await stage.client.ask(writers[1], lambda one: one.dates.confirm(utc_date(round(1000 * world.true_s()))))
    version = await locks.put(writers[1], FileName("locked", "new"), "confirmed", default_days=DAYS)
    retention = version and version.lock.retention
    expect(retention and retention.until_ms / 1000 < world.true_s() + DAYS * DAY_S + 60, f"the lock is {retention}")
    await catch_up(stage)
