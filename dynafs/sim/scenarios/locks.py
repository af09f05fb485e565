"""Locked versions in buckets that nodes are wrong about."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from dynafs.core.files import FileName
from dynafs.core.files.history.locks import Lock, Retention, RetentionMode
from dynafs.core.files.versioning import VERSIONING
from dynafs.errors import DynafsError
from dynafs.objects.gateway import Write
from dynafs.services import Services
from dynafs.sim.checks.locks_hold import LocksHold
from dynafs.sim.environment.medium import Platter
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.lost_majority import replace_disks
from dynafs.sim.scenarios.stage import Stage, expect, resume_jobs, scenario, stop_jobs

WORLD = WorldOptions(partitions=8)
UNTIL_2099 = Lock(Retention(RetentionMode.COMPLIANCE, 4_070_908_800_000))
#: Longer than clocks may be apart, and than a refill takes.
SETTLE_S = 90.0
_name = partial(FileName, "demo")


async def _locked(stage: Stage, paths: str) -> LocksHold:
    """Start a cluster whose bucket has had Object Lock from its creation, with two locked versions of each file."""
    stage.world.start()
    await stage.world.wait_connected()
    await stage.client.ask("n1", lambda one: one.versioning.make_locked("demo", one.buckets.default))
    locks = LocksHold(stage.world, stage.history)
    for path in paths:
        for number, lock in enumerate((UNTIL_2099, Lock(legal_hold=True))):
            expect(await locks.put("n1", _name(path), f"{path}{number}", lock), "a locked write is refused")
    return locks


async def _try(stage: Stage, work: Callable[[Services], Awaitable[object]]) -> None:
    with suppress(DynafsError):
        await stage.client.ask("n2", work)


async def _unmount(stage: Stage) -> dict[str, Platter]:
    await asyncio.sleep(SETTLE_S)
    real = {name: node.platter for name, node in stage.world.nodes.items()}
    replace_disks(stage, *real)
    await stage.world.wait_connected()
    return real


async def _remount(stage: Stage, real: dict[str, Platter]) -> None:
    world = stage.world
    for name, platter in real.items():
        await asyncio.sleep((5.0, SETTLE_S)[world.options.seed % 2 == 0])
        world.kill(name)
        world.nodes[name].platter = platter
        world.start(name)
    await asyncio.sleep(SETTLE_S)
    await world.wait_connected()


async def _forget_versioning(stage: Stage) -> None:
    """Leave the bucket's record as a merge of an earlier release could."""
    await stage.client.ask("n1", lambda one: one.bucket_settings.change("demo", VERSIONING, ""))
    for node in stage.world.nodes.values():
        node.services.buckets.drop_all()


@scenario(WORLD, is_forked=True)
async def uploads_create_the_buckets_on_empty_disks(stage: Stage) -> None:
    """No founder is missing, and the real buckets were never changed. They keep what they were created with."""
    locks = await _locked(stage, "fgh")
    ask = stage.client.ask
    siblings = replace(stage.world.nodes["n1"].services.buckets.default, consistency="available", conflict="keep-both")
    await ask("n1", lambda one: one.buckets.make("carts", siblings))
    real = await _unmount(stage)
    await ask("n2", lambda one: one.buckets.find_or_make("demo"))
    await ask("n2", lambda one: one.buckets.find_or_make("carts"))
    for name in (_name("f"), _name("g"), FileName("carts", "c")):
        expect(await locks.put("n2", name, f"plain-{name.path}"), "the empty cluster refuses a write")
    await _try(stage, lambda one: one.gateway.delete(Write(_name("g"))))
    await _remount(stage, real)
    for node, path in zip(real, "fgh", strict=True):
        expect((await ask(node, lambda one: one.buckets.versioning("demo"))).object_lock, "Object Lock is off")
        expect((await ask(node, lambda one: one.buckets.find("carts"))).keeps_both, "a bucket has lost its siblings")
        expect(await locks.put(node, _name(path), f"later-{path}"), "a write is refused")
    await locks.check()


@scenario(WORLD, is_forked=True)
async def both_buckets_of_a_name_have_locked_versions(stage: Stage) -> None:
    """Clients lock versions on empty disks: of the same files, and in a bucket whose real one is unversioned."""
    locks = await _locked(stage, "f")
    ask = stage.client.ask
    await ask("n1", lambda one: one.buckets.find_or_make("plain"))
    expect(await locks.put("n1", FileName("plain", "f"), "real"), "a write is refused")
    real = await _unmount(stage)
    await ask("n1", lambda one: one.versioning.make_locked("demo", one.buckets.default))
    await ask("n1", lambda one: one.versioning.make_locked("plain", one.buckets.default))
    for bucket in ("demo", "plain"):
        expect(await locks.put("n2", FileName(bucket, "f"), f"new-{bucket}", UNTIL_2099), "a locked write is refused")
    await _remount(stage, {"n1": real["n1"]})
    expect((await ask("n2", lambda one: one.buckets.versioning("plain"))).object_lock, "Object Lock is off")
    await locks.check()


@scenario(WORLD, is_forked=True)
async def plain_writes_meet_locked_versions(stage: Stage) -> None:
    """The bucket counts as unversioned, and the node that coordinates the writes has missed the versions."""
    locks = await _locked(stage, "")
    world = stage.world
    stop_jobs(stage, "anti-entropy", "handoff", "walk")
    world.partition(["n1", "n3"])
    for path in "fg":
        expect(await locks.put("n1", _name(path), path, UNTIL_2099), "a locked write is refused")
    await asyncio.sleep(20.0)
    world.network.heal()
    await world.wait_connected()
    await _forget_versioning(stage)
    await locks.put("n2", _name("f"), "plain")
    await _try(stage, lambda one: one.gateway.delete(Write(_name("g"))))
    await locks.check()
    resume_jobs(stage)
    await asyncio.sleep(SETTLE_S)
    await locks.check()
