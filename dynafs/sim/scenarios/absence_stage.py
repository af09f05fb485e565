"""What the scenarios with an absent member have in common."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

from dynafs.core.files import BucketPolicy
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.stage import Stage, expect

ABSENT = "n3"
OUT_AFTER_S = 5.0
REBUILD_AFTER_S = 10.0
#: Every node owns everything, so there is no rebuild.
THREE_OWNERS = WorldOptions(partitions=8, out_after_s=OUT_AFTER_S)
ONE_SPARE = replace(THREE_OWNERS, nodes=4, rebuild_after_s=REBUILD_AFTER_S)
#: In this time collection removes the chunks of an upload that it finds no version of.
COLLECTED_S = 170.0


async def within(seconds: float, condition: Callable[[], object], problem: str) -> None:
    """Wait for a condition. Raises PromiseBroken with the problem if it takes longer."""
    deadline_s = asyncio.get_running_loop().time() + seconds
    while not condition():
        expect(asyncio.get_running_loop().time() < deadline_s, problem)
        await asyncio.sleep(0.05)


def cut_off(stage: Stage, node: str = ABSENT) -> None:
    """Cut a node off. It goes on running, with its ring and caches."""
    stage.world.partition([name for name in stage.world.names if name != node])


async def gone_out(stage: Stage, node: str = ABSENT) -> None:
    """Wait until all other running nodes know that a member is out."""
    others = [stage.world.nodes[name] for name in stage.world.running if name != node]
    await within(
        OUT_AFTER_S + 10, lambda: all(node in one.services.cluster.view.out for one in others), f"{node} stays in"
    )


async def returned(stage: Stage) -> None:
    """Repair the network, start all nodes, and wait until each knows that all are in and have their shares."""
    world = stage.world
    world.network.heal()
    world.start()

    def is_over() -> bool:
        states = [node.services.consensus.state for node in world.nodes.values()]
        return not any(one.away or one.ring.vacated or one.next_ring for one in states)

    await within(60.0, is_over, "a member does not return")


async def make_bucket(stage: Stage, bucket: str, policy: BucketPolicy | None = None) -> None:
    """Create a bucket, which every node then caches."""
    await stage.client.ask("n1", lambda services: services.buckets.make(bucket, policy or BucketPolicy(r=2, w=2)))
    for name in stage.world.running:
        await stage.client.ask(name, lambda services: services.buckets.find(bucket))


async def leave_alone_with(stage: Stage, *writes: tuple[Target, Awaitable[object]]) -> None:
    """Carry out writes whose records reach only the absent member, and cut it off."""
    store = stage.world.nodes[ABSENT].store
    before = {target: store.latest_record(target.file.key) for target, _ in writes}
    obstacle = Obstacle(stage, "fails", lambda node, request: node != ABSENT and isinstance(request, StoreRecord))
    await asyncio.gather(*(write for _, write in writes))
    cut_off(stage)
    obstacle.lift()
    for target, data in before.items():
        expect(store.latest_record(target.file.key) != data, f"{target.name} has not reached {ABSENT}")


def holders_of(stage: Stage, target: Target) -> list[str]:
    """Return the nodes that have a record of a file."""
    return [name for name, node in stage.world.nodes.items() if target.file.key in node.platter.index.tables["records"]]
