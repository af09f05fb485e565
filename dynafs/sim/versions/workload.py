"""Carries out the steps of a plan in its versioned bucket."""

import asyncio
import random
from collections.abc import Sequence

from dynafs.core.files import FileName
from dynafs.core.files.history.changes import Purge, SetLegalHold, SetRetention, SetTags
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.tags import encoded_tags
from dynafs.core.files.versioning import RetentionMode, VersioningMode
from dynafs.objects.gateway import CopySource
from dynafs.sim.aging import OLD_DAYS, apply_rules, set_rules
from dynafs.sim.checks.history import History
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.world import World
from dynafs.sim.plan import Step
from dynafs.sim.versions.client import VersionChange, VersionClient
from dynafs.sim.versions.log import NULL, Span

RULES = Lifecycle((LifecycleRule(id="all", expire_days=1, noncurrent_days=1, expire_markers=True),))
#: Periods that end during a run, within the jump of a clock, and after a bucket has aged.
RETENTIONS_S = (1, 3, 8, 30, 300, 10 * 86_400)
#: Attempts of a switch, which needs all members.
SWITCHES_MAX = 4


async def run_prelude(world: World, history: History, steps: Sequence[Step]) -> None:
    """Carry out steps over a reliable network, so that the run starts from a known state."""
    conditions = world.network.conditions
    world.network.conditions = NetworkConditions()
    await act(world, history, "early", steps)
    world.network.conditions = conditions


async def act(world: World, history: History, name: str, steps: Sequence[Step]) -> None:
    """Carry out the steps of one client."""
    for index, step in enumerate(steps):
        await asyncio.sleep(max(step.at_s - world.loop.time(), 0.0))
        await _Action(world, history, name, step).run(f"{name}.{index}")


async def grow_old(world: World, history: History, bucket: str) -> None:
    """Give a bucket lifecycle rules, and let so many days pass that they apply to all its versions."""
    await set_rules(world, history, bucket, RULES)
    # No message may be in flight for days.
    await asyncio.sleep(0.5)
    world.sleep(OLD_DAYS)
    history.versioned[bucket].aged_s = world.true_s()


class _Action:
    """One step. Version ids are not known when a plan is drawn, so the step seeds the choice of its arguments."""

    def __init__(self, world: World, history: History, name: str, step: Step) -> None:
        self._world = world
        self._history = history
        self._step = step
        self._client = VersionClient(world, history, step.bucket, name)
        self._rng = random.Random(f"{name} {step.at_s} {step.kind} {step.path}")  # noqa: S311

    async def run(self, value: str) -> None:
        client = self._client
        step = self._step
        rng = self._rng
        node = step.node
        path = step.path
        source = FileName(step.bucket, step.source)
        others = [name for name in self._world.names if name != node]
        match step.kind:
            case "put":
                over = await client.get(node, path) if step.is_swap else None
                retries = others if rng.random() < 0.15 else []
                await client.put(node, path, value, step.size_bytes, self._lock(), over=over, others=retries)
            case "upload":
                await client.upload([node, *others], path, value, step.size_bytes, self._lock())
            case "copy":
                await client.copy(node, path, value, CopySource(source, version_id=self._version_id(step.source)))
            case "move" if path != step.source:
                await client.copy(node, path, value, CopySource(source, is_moved=True))
            case "delete":
                await client.delete(node, path)
            case "get":
                await client.get(node, path, rng.choice(["", self._version_id(path)]))
            case "list":
                await client.versions(node, rng.choice(["", path]), rng.choice([2, 5, 100]))
            case "enable" | "suspend" | "lock":
                await self._switch()
            case _ if self._is_versioned():
                await self._use_history(value)

    async def _use_history(self, value: str) -> None:
        client = self._client
        step = self._step
        match step.kind:
            case "rewind":
                await client.get(step.node, step.path, at_s=self._past_s())
            case "restore":
                await client.restore(step.node, self._past_s())
            case "purge" | "tag" | "retain" | "hold":
                await client.change(step.node, step.path, self._change(value))
            case "age":
                await client.versions(step.node)
                await grow_old(self._world, self._history, step.bucket)
            case "expire":
                for name in self._world.names:
                    apply_rules(self._world, name)

    async def _switch(self) -> None:
        client = self._client
        step = self._step
        mode = VersioningMode.ENABLED if step.kind == "enable" else VersioningMode.SUSPENDED
        default = self._rng.choice([None, None, *RetentionMode])
        for _ in range(SWITCHES_MAX):
            if await (client.set_lock(step.node, default) if step.kind == "lock" else client.set_mode(step.node, mode)):
                return
            await asyncio.sleep(0.5)

    def _is_versioned(self) -> bool:
        return "off" not in self._client.log.mode.during(Span(self._world.true_s()))

    def _past_s(self) -> float:
        return round(self._world.true_s() - self._rng.expovariate(1 / 3.0), 3)

    def _version_id(self, path: str) -> str:
        """Choose a version that any client has seen, mostly a recent one that was not purged."""
        log = self._client.log
        rng = self._rng
        known = {one.version_id for read in log.reads_of(path) for one in read.found}
        known |= {one.result.version_id for one in log.files[path].additions if one.result is not None}
        if rng.random() < 0.9:
            known -= {one.target for one in log.files[path].edits if one.kind == "purge" and one.outcome == "done"}
        return rng.choice(sorted(known)[: rng.choice([1, 2, 4, None])] or [NULL])

    def _change(self, value: str) -> VersionChange:
        version_id = self._version_id(self._step.path)
        rng = self._rng
        match self._step.kind:
            case "purge":
                return Purge(version_id, bypasses_governance=rng.random() < 0.3)
            case "tag":
                return SetTags(version_id, encoded_tags([("by", value)], 1))
            case "hold":
                return SetLegalHold(version_id, is_on=rng.random() < 0.5)
            case _:
                return SetRetention(version_id, self._retention(), bypasses_governance=rng.random() < 0.3)

    def _lock(self) -> Lock:
        return Lock(self._retention(), self._rng.random() < 0.2) if self._step.is_locked else NO_LOCK

    def _retention(self) -> Retention | None:
        until_ms = round((self._world.true_s() + self._rng.choice(RETENTIONS_S)) * 1000)
        return Retention(self._rng.choice(list(RetentionMode)), until_ms) if self._rng.random() < 0.85 else None
