"""Slips in any layout: some nodes boot without a part of their disks, collection runs, and the parts are put back."""

import asyncio
import random
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Literal, NamedTuple

from dynafs.core.files import FileName, Version
from dynafs.errors import DynafsError
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.services import Services
from dynafs.sim.checks.checkers import NoErrors
from dynafs.sim.checks.history import History
from dynafs.sim.client import CLIENT_DELAY_S, SimClient, pieces_of
from dynafs.sim.environment.medium import Platter, PlatterIndex
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken
from dynafs.sim.majorities.restorable import StaysRestorable
from dynafs.sim.majorities.truthful import StatusIsTruthful

Kind = Literal["empty disk", "old disk", "empty index", "old index", "no chunks"]

#: The objects of one round of writes: within a record, in one chunk, and in several.
SIZES_BYTES = (100, 600, 600, 600, 600, 3000, 3000)
#: Virtual seconds in which writes reach their last replica, and positions their peers.
SPREAD_S = 2.0
#: Virtual seconds in which collection removes even the chunks that nobody has released, and between two checks.
COLLECT_S = 200
LOOK_S = 20


class Slip(NamedTuple):
    """One boot of some nodes without a part of their disks.

    nodes: the affected nodes.
    has_writes: whether clients write while the slip lasts.
    absent: the nodes that have missed the last writes before the slip.
    """

    kind: Kind
    nodes: Sequence[str]
    has_writes: bool = False
    absent: Sequence[str] = ()


class SlipRun:
    """One run in a world whose nodes are up. Its checks raise PromiseBroken."""

    def __init__(self, world: World, history: History) -> None:
        self._world = world
        self._history = history
        self._client = SimClient(world, history)
        self._rng = random.Random(f"{world.options.seed} slip")  # noqa: S311
        self.kept = StaysRestorable(world)
        self.status = StatusIsTruthful(world, history)
        self._writes = 0
        #: {node: the part of its disk that the slip has taken away}
        self._real: dict[str, Platter] = {}

    async def play(self, slip: Slip) -> None:
        """Store objects, boot with the slip, and undo it. Some mounted disk must show a sign of it."""
        await self.begin(slip)
        before = dict(self.kept.objects)
        if slip.has_writes:
            with suppress(DynafsError):
                await self.write()
        await self.watch()
        await self.undo(slip)
        await self.watch()
        if failed := await self.status.unreadable(before):
            raise PromiseBroken(self.kept.name, f"with all disks back, {', '.join(failed)} cannot be read")
        NoErrors(()).check(self._world, self._history)

    async def begin(self, slip: Slip) -> None:
        """Store objects, and boot with the slip."""
        world = self._world
        await self.write()
        stand_ins = {name: self._stand_in(name, slip.kind) for name in slip.nodes}
        world.kill(*slip.absent)
        await self.write()
        world.kill(*world.names)
        self._real = {name: self._exchange(name, slip.kind, part) for name, part in stand_ins.items()}
        await self.boot()

    async def undo(self, slip: Slip) -> None:
        """Boot with everything back in its place."""
        self._world.kill(*self._world.names)
        for name, part in self._real.items():
            self.kept.unmounted.remove(part)
            self._exchange(name, slip.kind, part)
        await self.boot()

    async def boot(self) -> None:
        """Start all nodes, and wait until they serve."""
        self._world.start()
        await self._world.wait_connected()

    async def write(self) -> None:
        """Store some new objects. Raises DynafsError."""
        for size_bytes in SIZES_BYTES:
            self._writes += 1
            value = f"w{self._writes}"
            name = FileName("kept", value)
            body = self._history.new_body(value, size_bytes)
            version = await self._client.ask(self._rng.choice(self._world.running), partial(_put, name, body))
            self.kept.add(value, name, body, version)
        await asyncio.sleep(SPREAD_S)

    async def watch(self, seconds: int = COLLECT_S) -> None:
        """Let all jobs run, and check both rules meanwhile."""
        for _ in range(seconds // LOOK_S):
            await self.status.check(self.kept.objects)
            await asyncio.sleep(LOOK_S)
            self.kept.check()

    def _stand_in(self, name: str, kind: Kind) -> Platter:
        if kind in ("old disk", "old index"):
            return self._world.nodes[name].platter.snapshot()
        empty = Platter(self._rng)
        empty.generation = self._rng.randbytes(8).hex()
        return empty

    def _exchange(self, name: str, kind: Kind, part: Platter) -> Platter:
        """Mount the part of a disk that a slip is about; return the part that it replaces."""
        node = self._world.nodes[name]
        disk = node.platter
        taken = Platter(self._rng)
        if kind in ("empty disk", "old disk"):
            taken = disk
            node.platter = part
        elif kind == "no chunks":
            if part.files:
                disk.files |= part.files
            else:
                taken.index = PlatterIndex.copy_of(disk.index, taken)
                taken.files = disk.files
                disk.files = {}
        else:
            taken.index = disk.index
            disk.index = PlatterIndex.copy_of(part.index, disk)
            if kind == "empty index" and part.generation:
                # A real directory begins a new generation with a new index.
                disk.generation = part.generation
        self.kept.unmounted.append(taken)
        return taken


async def _put(name: FileName, body: bytes, services: Services) -> Version:
    info = BodyInfo(len(body), metadata={"value": name.path})
    written = await services.gateway.put(Write(name, creates_bucket=True), info, pieces_of(body, 1024, CLIENT_DELAY_S))
    return written.receipt.version
