"""Reclaims run all the time, while nodes freeze and clients upload the very bytes that are being freed."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import count

from dynafs.sim.assembling import copy, put_in_parts
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.loop import SimLoop
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.reclaiming import download_slowly, keep_reclaiming
from dynafs.sim.scenarios.reclaim import long_grace
from dynafs.sim.scenarios.stage import Stage, scenario

DURATION_S = 90.0
CLIENTS = 3
SIZE_BYTES = 7_000
#: Longer than a reclaim takes.
SLOW_S_MAX = 30.0


class _Load:
    """The clients and faults of one run."""

    def __init__(self, stage: Stage, client: SimClient) -> None:
        self._world = stage.world
        self._history = stage.history
        self._client = client
        self._rng = random.Random(f"{stage.world.options.seed} reclaims")  # noqa: S311
        self._members = sorted(stage.world.ring_state.nodes)
        self._numbers = count()
        self.until_s = stage.world.loop.time() + DURATION_S

    async def act(self, path: str) -> None:
        """Write a file and delete it under a slow transfer, again and again."""
        rng = self._rng
        client = self._client
        target = Target("demo", path)
        while self._world.loop.time() < self.until_s:
            await self._upload(target)
            wait = partial(asyncio.sleep, rng.uniform(0, SLOW_S_MAX))
            transfers: list[Callable[[], Awaitable[object]]] = [
                partial(download_slowly, client, self._history, rng.choice(self._members), target, wait),
                partial(copy, client, self._node(), Target("demo", "copy"), path, self._value()),
                wait,
            ]
            await asyncio.gather(rng.choice(transfers)(), self._delete(target))
            await self._wait_for_removal()

    def _node(self) -> str:
        return self._rng.choice(self._world.names)

    def _value(self) -> str:
        return f"v{next(self._numbers)}"

    async def _upload(self, target: Target) -> None:
        if self._rng.random() < 0.25:
            nodes = [self._node(), self._node()]
            await put_in_parts(self._client, self._history, nodes, target, self._value(), SIZE_BYTES, 4096)
        else:
            pause_s = self._rng.choice([0.001, 0.01, 0.1, 3.0])
            await self._client.put(self._node(), target, self._value(), SIZE_BYTES, 1024, pause_s)
        await download_slowly(self._client, self._history, self._members[0], target, partial(asyncio.sleep, 0))

    async def _delete(self, target: Target) -> None:
        await asyncio.sleep(self._rng.choice([0.0, 0.01, 0.5]))
        for one in target, Target("demo", "copy"):
            await self._client.delete(self._node(), one)

    async def _wait_for_removal(self) -> None:
        """Wait for the moment in which a node makes its second checks, scans and removes."""
        node = self._world.nodes[self._rng.choice(self._members)]
        until_s = self._world.loop.time() + SLOW_S_MAX / 2
        while node.services.collector.grace.clearance is None:
            if self._world.loop.time() > until_s:
                return
            await asyncio.sleep(0.02)
        self._history.count("aimed at a removal")

    async def disturb(self) -> None:
        """Freeze one node after another with its timers, or cut its power."""
        world = self._world
        rng = self._rng
        assert isinstance(world.loop, SimLoop)
        while world.loop.time() < self.until_s - SLOW_S_MAX:
            await (self._wait_for_removal() if rng.random() < 0.5 else asyncio.sleep(rng.uniform(5.0, SLOW_S_MAX)))
            node = world.nodes[self._node()]
            seconds = rng.choice([0.5, 2.0, 8.0, 20.0])
            assert node.life is not None
            if rng.random() < 0.2:
                world.cut_power(node.name)
            else:
                self._history.count("fault freeze")
                world.pause(node.name, seconds)
                world.loop.freeze(node.life, seconds)
            await asyncio.sleep(seconds + 0.1)
            world.start()


@scenario(WorldOptions(nodes=5, founders=4, partitions=8, bodies=3), faults=("pause", "power_cut"))
async def reclaims_under_load(stage: Stage) -> None:
    """All files have one of three contents. No file loses a chunk, and no download that has begun at a member."""
    async with long_grace(stage) as client:
        load = _Load(stage, client)
        clients = (load.act(f"f{number}") for number in range(CLIENTS))
        await asyncio.gather(keep_reclaiming(stage.world, stage.history, load.until_s), load.disturb(), *clients)
