"""The checker of availability. Unlike the others, it sends requests, at a moment when no node starts or stops."""

import asyncio
import re
from collections.abc import Mapping
from itertools import count, cycle

from dynafs.api.operating.status import ClusterStatus
from dynafs.core.files import BucketPolicy
from dynafs.core.ring import file_hash
from dynafs.sim.checks.history import History
from dynafs.sim.client import SimClient, Target
from dynafs.sim.environment.world import World
from dynafs.sim.errors import PromiseBroken

INLINE_BYTES = 100
CHUNKED_BYTES = 1500
_STOPPED = re.compile(r"some objects of buckets? (.+) \(r=\d+, w=\d+\) cannot be (.+?) without")


class Served:
    """A request whose quorum is alive succeeds, and the status names exactly the buckets whose requests fail."""

    def __init__(self, world: World, history: History, buckets: Mapping[str, BucketPolicy], victim: str) -> None:
        """Choose the objects to probe in each bucket.

        buckets: {bucket: its policy}, which the caller keeps up to date.
        victim: the only node that fails. It is an owner of the chosen objects.
        """
        self._world = world
        self._client = SimClient(world, history, "probe")
        self._buckets = buckets
        self._victim = victim
        self._values = (f"probe{number}" for number in count())
        self._targets = {bucket: owned_by(world, bucket, victim) for bucket in buckets}

    async def fill(self) -> None:
        """Store an object in each bucket, at all of its owners. Raises PromiseBroken."""
        for target in self._targets.values():
            if not await self._client.put(self._world.names[0], target, next(self._values), CHUNKED_BYTES):
                raise PromiseBroken("served", f"{target.name} cannot be written with all nodes up")
        await asyncio.sleep(1.0)

    async def check(self, when: str) -> None:
        """Read, list and write each bucket. Raises PromiseBroken."""
        nodes = cycle(sorted(self._serving()))
        status = await self._client.ask(next(nodes), lambda services: services.verdict())
        failed = await asyncio.gather(*(self._failing(one, next(nodes)) for one in self._targets.values()))
        for target, failing in zip(self._targets.values(), failed, strict=True):
            if needless := failing - self._excused(target):
                raise PromiseBroken("served", f"{when}, {target.bucket} cannot be {sorted(needless)} despite a quorum")
            if failing != _announced(status, target.bucket):
                said = [one.text for one in status.problems]
                raise PromiseBroken("status", f"{when}, {target.bucket} cannot be {sorted(failing)}, but: {said}")
        goes_on = any("reads and writes go on" in one.text for one in status.problems)
        if any(failed) and (goes_on or status.verdict != "unavailable"):
            raise PromiseBroken("status", f"{when}, requests fail, but the status is {status.verdict}, or all goes on")

    async def _failing(self, target: Target, node: str) -> set[str]:
        client = self._client
        works = {"read": await client.get(node, target), "listed": await client.list(node, target.bucket)}
        works["written"] = await client.put(node, target, next(self._values), INLINE_BYTES)
        # A failed write can leave promises or its version at some owners, which must not keep reads from succeeding.
        works["read"] &= await client.get(node, target)
        if works["read"] and not works["written"] and self._victim not in self._world.running:
            await self._check_refusals(target, node)
        return {request for request, is_done in works.items() if not is_done}

    async def _check_refusals(self, target: Target, node: str) -> None:
        """Writes that fail because a node is known to be down have no effect, however often they are retried."""
        client = self._client
        before = client.last_value(target)
        for is_swap in (False,) if self._buckets[target.bucket].is_available else (True, False):
            value = next(self._values)
            if await client.put_with_retries(node, target, value, INLINE_BYTES, is_swap=is_swap):
                return
            await client.get(node, target)
            if (client.last_value(target) or "").startswith(f"{value}-"):
                raise PromiseBroken("refusals", f"a refused write has replaced {before} in {target.name}")

    def _serving(self) -> set[str]:
        world = self._world
        members = set(world.running).intersection(world.ring_state.nodes)
        return {name for name in members if world.nodes[name].services.disk.is_complete}

    def _excused(self, target: Target) -> set[str]:
        """Return the requests whose quorum is not alive, by the rules of the manual."""
        world = self._world
        policy = self._buckets[target.bucket]
        serving = self._serving()
        owners = world.owners(file_hash(target.file.key))
        alive = len(serving.intersection(owners))
        if policy.is_available:
            down = len(set(owners).difference(world.running))
            r = policy.r
            nodes = alive + min(down, len(serving.difference(owners)))
        else:
            r = max(policy.r, len(owners) // 2 + 1)
            nodes = alive
        lacks = {"read": nodes < r, "listed": alive < r, "written": nodes < max(r, policy.w)}
        return {request for request, is_short in lacks.items() if is_short}


def owned_by(world: World, bucket: str, node: str, prefix: str = "probe") -> Target:
    """Return an object that a node owns."""
    targets = (Target(bucket, f"{prefix}{number}") for number in count())
    return next(one for one in targets if node in world.owners(file_hash(one.file.key)))


def _announced(status: ClusterStatus, bucket: str) -> set[str]:
    for problem in status.problems:
        if (found := _STOPPED.match(problem.text)) and bucket in found[1].split(", "):
            requests = set(found[2].split(" or "))
            return requests | {"listed"} if "read" in requests else requests
    return set()
