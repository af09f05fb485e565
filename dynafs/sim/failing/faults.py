"""The ways in which one node fails while its connections stay open. Each function returns when its fault has ended."""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.sim.environment.world import World

Fault = Callable[[World, str], Awaitable[None]]

#: Longer than a request timeout, and than the silence after which a node counts as down.
FAULT_S = 6
#: On the delays of a slow node's links and disk, which then take about half a second.
SLOW_FACTOR = 200.0


async def freezes(world: World, node: str) -> None:
    """A node is silent, like a machine without power."""
    world.pause(node, FAULT_S)
    await asyncio.sleep(FAULT_S)


async def stutters(world: World, node: str) -> None:
    """A node runs for a tenth of each second, like a machine that swaps."""
    for _ in range(FAULT_S):
        world.pause(node, 0.9)
        await asyncio.sleep(1.0)


async def is_slow(world: World, node: str) -> None:
    """A node answers everything, but late."""
    world.network.slow = {(node, other): SLOW_FACTOR for other in world.names}
    world.nodes[node].disk_conditions.slowness = SLOW_FACTOR
    await asyncio.sleep(FAULT_S)
    world.network.slow.clear()
    world.nodes[node].disk_conditions.slowness = 1.0


async def hangs_on_its_disk(world: World, node: str) -> None:
    """A node answers pings and what it has cached, but nothing that needs its disk."""
    world.nodes[node].disk.resume_at_s = world.loop.time() + FAULT_S
    await asyncio.sleep(FAULT_S)


FAULTS: tuple[Fault, ...] = (freezes, stutters, is_slow, hangs_on_its_disk)
