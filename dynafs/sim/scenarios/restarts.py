"""Planned restarts: clients of the other nodes see no error, although they never retry."""

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from itertools import count, pairwise, permutations

from dynafs.core.files.versioning import VersioningMode
from dynafs.sim.client import SimClient, Target
from dynafs.sim.deleting import delete_many
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.conditions import SMALL_WORLD
from dynafs.sim.scenarios.stage import SMALL, Stage, expect, scenario, stop_jobs, until
from dynafs.sim.versions.client import VersionClient

THREE_NODES = WorldOptions(partitions=8, has_busy_files=True)
FIVE_NODES = WorldOptions(nodes=5, partitions=8, has_busy_files=True)
#: Outcomes of requests that are no failure of the cluster.
ANSWERS = ("done", "none", "not_found", "precondition_failed")

Request = Callable[[str, str], Awaitable[object]]


@scenario(THREE_NODES)
async def planned_restarts(stage: Stage) -> None:
    """Three nodes restart one after the other, each as soon as the one before is ready, while clients compete for a few
    files through the other nodes."""
    await _Restarts(stage).run()


@scenario(FIVE_NODES)
async def planned_restarts_of_five_nodes(stage: Stage) -> None:
    """As before, but some writes arrive at nodes without a replica."""
    await _Restarts(stage).run()


@scenario(FIVE_NODES)
async def planned_restarts_under_one_busy_file(stage: Stage) -> None:
    """As before, but all clients overwrite the same file. Their writes move between its owners, and overtake each
    other."""
    await _Restarts(stage).run(busy_clients=6)


@scenario(WorldOptions(nodes=4, founders=3, partitions=8, has_busy_files=True))
async def stop_during_a_slow_commit(stage: Stage) -> None:
    """An owner stops while a forwarded commit takes seconds there. It finishes that one, and leaves the next write to
    another owner."""
    world = stage.world
    first, *others = stage.owners("f")
    entry_node = stage.non_owner("f")
    expect(await stage.put(entry_node, "f", "old"), "a write is refused though nothing is wrong")
    world.network.clogged = {(first, node): world.loop.time() + 2.4 for node in others}
    slow = asyncio.create_task(stage.put(entry_node, "f", "slow"))
    await asyncio.sleep(0.1)
    stopping = asyncio.create_task(_stop(stage, first))
    await asyncio.sleep(0.1)
    expect(await stage.put(entry_node, "f", "next") and not slow.done(), "a write waits for a node that stops")
    expect(await slow, "a forwarded commit is cut off")
    await stopping


@scenario(THREE_NODES)
async def entry_node_refuses_its_own_commit(stage: Stage) -> None:
    """A conditional write of a busy file is offered to the owners in turn. The second is its entry node, which takes no
    commits either, as when it stops or doubts its disk."""
    first, entry_node, last = stage.owners("f")
    target = Target("demo", "f")
    for node in (first, entry_node):
        await stage.client.ask(node, lambda services: services.commit_service.finish(0.0))
    expect(await stage.client.put(first, target, "old", SMALL, is_swap=True), "the first write failed")
    expect(await stage.client.put(entry_node, target, "new", SMALL, is_swap=True), f"{last} did not get the write")


@scenario(SMALL_WORLD)
async def stop_follows_a_start(stage: Stage) -> None:
    """A node stops as soon as another one is back, while the third one has failed to connect to that one."""
    await _stop(stage, "n1")
    await asyncio.sleep(0.2)
    starting = asyncio.create_task(_start(stage, "n1"))
    # The attempt of n3, a second after its last one, is lost.
    await asyncio.sleep(0.8)
    stage.world.network.cut(["n3"], ["n1"])
    await asyncio.sleep(0.1)
    stage.world.network.heal()
    await starting
    await _stop(stage, "n2")
    expect(await stage.put("n3", "f", "one"), "a write fails though two nodes are ready")


@scenario(SMALL_WORLD)
async def busy_file_moves_to_another_owner(stage: Stage) -> None:
    """A draining owner has one last change of a versioned file, and is slow. The next owner has a stream of them."""
    world = stage.world
    first, *others = stage.owners("f")
    versions = await _versioned(stage, "demo")
    world.network.conditions.jitter_s = 0.0
    world.network.slow = {(node, first): 40.0 for node in others}
    world.nodes[others[0]].membership.note_draining(frozenset({first}))
    last = asyncio.create_task(versions.put(first, "f", "last"))
    for number in count():
        expect(await versions.put(others[0], "f", f"v{number}"), "a write of the next owner fails")
        if last.done():
            break
    expect(await last, "the last write of the draining owner fails")


@scenario(SMALL_WORLD)
async def owner_stops_during_a_read(stage: Stage) -> None:
    """A read has only the digest of the newest version when the owner that sent it stops. It asks the third owner."""
    world = stage.world
    first, second, third = stage.owners("f")
    stop_jobs(stage, "anti-entropy", "walk", "handoff")
    world.network.conditions.jitter_s = 0.0
    expect(await stage.put(first, "f", "old"), "a write is refused though nothing is wrong")
    world.network.cut([second], [first])
    expect(await stage.put(second, "f", "new"), "two owners of three cannot write")
    world.network.heal()
    world.nodes[first].membership.avoid(frozenset({third}))
    reading = asyncio.create_task(stage.get(first, "f"))
    # By then the fast path has failed, and the second digest is on its way.
    await asyncio.sleep(0.004)
    world.kill(second)
    expect(await reading and stage.last("f") == "new", "a read fails though two owners are up")


async def _versioned(stage: Stage, bucket: str) -> VersionClient:
    await stage.client.ask("n1", lambda services: services.buckets.find_or_make(bucket))
    versions = VersionClient(stage.world, stage.history, bucket)
    expect(await versions.set_mode("n1", VersioningMode.ENABLED), "versioning cannot be enabled")
    return versions


async def _stop(stage: Stage, name: str) -> None:
    await stage.client.ask(name, lambda _: stage.world.nodes[name].finish())
    stage.world.kill(name)


async def _start(stage: Stage, name: str) -> None:
    """Start a node as `Node.start` does, and return as soon as it is ready."""
    world = stage.world
    node = stage.world.nodes[name]
    world.start(name)
    await until(lambda: all(node.peers.is_up(other) for other in world.names if other != name))
    await stage.client.ask(name, lambda services: services.surveyor.wait_reached())
    await until(lambda: node.services.readiness() == "ready")


class _Restarts:
    """Restarts three nodes under load."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._world = stage.world
        self._rng = random.Random(f"{stage.world.options.seed} restarts")  # noqa: S311
        self._serving = list(stage.world.names)
        self._in_flight = Counter[str]()
        self._values = (f"v{number}" for number in count())
        self._is_over = False

    async def run(self, busy_clients: int = 0) -> None:
        """Restart nodes one after the other while clients work, and expect no request to fail.

        busy_clients: unless 0, the usual clients are replaced by this many, which all overwrite one file.
        """
        stage = self._stage
        names = self._world.names
        network = self._world.network
        network.slow = {link: self._rng.uniform(2.0, 3.9) for link in permutations(names, 2)}
        versions = await _versioned(stage, "kept")
        # Writes that meet at a file that was idle can end with an unknown outcome, whether or not a node stops.
        for path in ("shared", *(f"f{number}" for number in range(6))):
            await stage.put(names[0], path, next(self._values), 30)
        requests: list[Request] = [self._overwrite] * busy_clients
        clients = [asyncio.create_task(self._work(request)) for request in requests or self._requests(versions)]
        await self._withdraw(names[0])
        await asyncio.sleep(0.1)
        for name, following in pairwise([*names, names[0]][:4]):
            await self._restart(name, following)
        self._is_over = True
        await asyncio.gather(*clients)
        failed = {what: times for what, times in stage.history.counts.items() if not what.endswith(ANSWERS)}
        expect(not failed, f"requests fail during planned restarts: {failed}")

    async def _overwrite(self, node: str, value: str) -> None:
        await self._stage.put(node, "shared", value, 30)

    def _requests(self, versions: VersionClient) -> list[Request]:
        """Return what each client sends again and again, given a node and a new value."""
        stage = self._stage
        rng = self._rng

        async def swap(node: str, value: str) -> None:
            client = SimClient(self._world, stage.history, value)
            target = Target("demo", "swapped")
            await client.get(node, target)
            await client.put(node, target, value, 30, is_swap=True)

        def delete(node: str, _: str) -> Awaitable[object]:
            return delete_many(stage.client, node, [Target("demo", f"f{number}") for number in range(3)])

        competing: list[Request] = [
            swap,
            self._overwrite,
            lambda node, value: versions.put(node, f"f{rng.randrange(4)}", value),
        ]
        return [
            *competing * 2,
            delete,
            lambda node, value: stage.put(node, f"f{rng.randrange(6)}", value, rng.choice([30, 1500])),
            lambda node, _: stage.get(node, rng.choice(["shared", "f0"])),
            lambda node, _: stage.client.list(node, "demo"),
        ]

    async def _work(self, request: Request) -> None:
        while not self._is_over:
            node = self._rng.choice(self._serving)
            self._in_flight[node] += 1
            await request(node, next(self._values))
            self._in_flight[node] -= 1
            await asyncio.sleep(self._rng.expovariate(1 / 0.01))

    async def _withdraw(self, *nodes: str) -> None:
        self._serving = [name for name in self._world.names if name not in nodes]
        await until(lambda: not any(self._in_flight[name] for name in nodes))

    async def _restart(self, name: str, following: str) -> None:
        """Return as soon as the node is ready, when the following one has no clients."""
        await _stop(self._stage, name)
        await asyncio.gather(_start(self._stage, name), self._withdraw(name, following))
