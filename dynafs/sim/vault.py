"""Locked versions and an idle node, for the plans of any workload in which a disk is lost or goes back in time,
or a clock jumps.

Repairs judge by what they find on a disk. A bucket whose settings never changed and a node that has coordinated no
write leave the least there, and plans that spread their requests at random have neither.
"""

import asyncio
import random
from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from dynafs.config.sections import DAY_S
from dynafs.core.files import FileName
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention, RetentionMode
from dynafs.core.files.versioning import DefaultRetention
from dynafs.objects.gateway import Write
from dynafs.services import Services
from dynafs.sim.checks.history import History
from dynafs.sim.checks.locks_hold import FAILURES, LocksHold
from dynafs.sim.client import SimClient
from dynafs.sim.environment.network import NetworkConditions
from dynafs.sim.environment.world import World
from dynafs.sim.errors import SimulationStuck
from dynafs.sim.plan import Fault, Plan, Step

BUCKET = "vault"
PATHS = ("a", "b", "c")
#: Far more than any clock is ahead in these plans, and than the days that pass in them.
RETENTION_DAYS = 1000
#: Requests around each end of a loss.
REQUESTS = 3


def _losses(plan: Plan) -> list[Fault]:
    return [one for one in plan.faults if one.kind in ("lost_disk", "restored_disk", "lost_log", "clock_jump")]


def with_vault(plan: Plan) -> Plan:
    """Give most plans with a loss a locked bucket; the others may have no history at all. In half of them, the node
    with the loss gets only reads."""
    rng = random.Random(f"{plan.options.seed} vault")  # noqa: S311
    if not (losses := _losses(plan)):
        return plan
    plan = replace(plan, has_vault=rng.random() < 0.7)
    idle = losses[0].nodes[0]
    if rng.random() < 0.5:
        return plan
    others = [name for number in range(plan.options.nodes) if (name := f"n{number + 1}") != idle]

    def moved(step: Step) -> Step:
        stays = step.node != idle or step.kind in ("get", "part", "list", "rewind")
        return step if stays else replace(step, node=rng.choice(others))

    clients = tuple(tuple(map(moved, steps)) for steps in plan.clients)
    return replace(plan, clients=clients, prelude=tuple(map(moved, plan.prelude)))


class VaultClient:
    """Writes locked versions and tries to end them, through the nodes that keep their disks."""

    def __init__(self, world: World, history: History, plan: Plan) -> None:
        self._world = world
        self._history = history
        self._client = SimClient(world, history, BUCKET)
        self._rng = random.Random(f"{plan.options.seed} vault client")  # noqa: S311
        self._nodes = [name for name in world.names if all(name not in one.nodes for one in _losses(plan))]
        self._nodes = self._nodes or list(world.names)
        self._default_days = self._rng.choice([0, 0, RETENTION_DAYS])
        self._writes = 0
        self.locks = LocksHold(world, history)

    async def fill(self) -> None:
        """Create the bucket with Object Lock, and write to it, over a reliable network. Raises SimulationStuck."""
        network = self._world.network
        conditions = network.conditions
        network.conditions = NetworkConditions()
        await self._world.wait_connected()
        try:
            await self._client.ask(self._nodes[0], self._create)
        except FAILURES as error:
            raise SimulationStuck(f"bucket {BUCKET} could not be created: {error!r}") from None
        self._history.locked.add(BUCKET)
        for path in PATHS:
            await self._put(path, self._lock())
        network.conditions = conditions

    async def _create(self, services: Services) -> None:
        await services.versioning.make_locked(BUCKET, services.buckets.default)
        if self._default_days:
            await services.versioning.set_lock(BUCKET, DefaultRetention(RetentionMode.COMPLIANCE, self._default_days))

    async def run(self, plan: Plan) -> None:
        """Send requests while a snapshot ages or a node is down, and while it refills."""
        rng = self._rng
        ends = [at_s for one in _losses(plan) for at_s in (one.at_s, one.at_s + one.duration_s)]
        for at_s in sorted(at_s + rng.uniform(-0.1, rng.choice([0.5, 12.0])) for at_s in ends * REQUESTS):
            await asyncio.sleep(at_s - self._world.loop.time())
            match rng.choice(["put", "put", "delete", "purge"]):
                case "put":
                    await self._put(rng.choice(PATHS), rng.choice([NO_LOCK, self._lock()]))
                case "delete":
                    with suppress(*FAILURES):
                        await self._client.ask(rng.choice(self._nodes), partial(_delete, rng.choice(PATHS)))
                case "purge":
                    await self.locks.try_to_purge(self._nodes)

    def _lock(self) -> Lock:
        until_ms = round(1000 * (self._world.true_s() + RETENTION_DAYS * DAY_S))
        return self._rng.choice([Lock(legal_hold=True), *(Lock(Retention(one, until_ms)) for one in RetentionMode)])

    async def _put(self, path: str, lock: Lock) -> None:
        self._writes += 1
        node = self._rng.choice(self._nodes)
        size_bytes = self._rng.choice([30, 1500])
        await self.locks.put(node, FileName(BUCKET, path), f"v{self._writes}", lock, self._default_days, size_bytes)


async def _delete(path: str, services: Services) -> None:
    await services.gateway.delete(Write(FileName(BUCKET, path)))
