"""Machines with several nodes, which fail together."""

import asyncio

from dynafs.core.ring.change import Change
from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.availability import make_available
from dynafs.sim.scenarios.ring import change, see_all, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, scenario

MACHINES = {"a": ("n1", "n2"), "b": ("n3", "n4"), "c": ("n5", "n6")}
ON_ONE_DISK = ("n4", "n5", "n6")


@scenario(WorldOptions(nodes=6))
async def zone_loses_power(stage: Stage) -> None:
    """Three machines have two nodes each. One machine after the other loses power during an upload, and the last one
    comes back with empty disks. The others serve every acknowledged file and keep taking writes."""
    world = stage.world
    expected: dict[str, str] = {}
    await change(stage, *(Change("zone", node, zone=zone) for zone, nodes in MACHINES.items() for node in nodes))
    await settled(stage)
    for zone, dark in MACHINES.items():
        others = [name for name in world.names if name not in dark]
        await _write(stage, others, f"before-{zone}", expected)
        # Until the failure is detected, a write that is forwarded into the zone has an unknown outcome.
        world.loop.call_later(0.002, world.cut_power, *dark)
        if await stage.put(others[0], zone, f"during-{zone}", LARGE):
            expected[zone] = f"during-{zone}"
        await asyncio.sleep(4.0)
        await _write(stage, others, f"without-{zone}", expected)
        await see_all(stage, expected, f"without zone {zone}")
        if zone == "c":
            for name in dark:
                world.nodes[name].replace_disk()
        world.start(*dark)
        await world.wait_connected()


@scenario(WorldOptions(nodes=6, founders=3))
async def shared_disk_is_lost(stage: Stage) -> None:
    """Three nodes on one disk join three others in their zone. The disk is lost: every file can still be read and
    written, and the nodes refill on its replacement."""
    world = stage.world
    expected: dict[str, str] = {}
    await _join_shared_disk(stage)
    for prefix in "abcd":
        await _write(stage, world.names, prefix, expected)
    world.cut_power(*ON_ONE_DISK)
    await asyncio.sleep(4.0)
    await see_all(stage, expected, "without the shared disk")
    await _write(stage, world.running, "without", expected)
    for name in ON_ONE_DISK:
        world.nodes[name].replace_disk()
    world.start(*ON_ONE_DISK)
    await world.wait_connected()


@scenario(WorldOptions(nodes=6, founders=3))
async def only_a_shared_disk_is_left(stage: Stage) -> None:
    """Only the nodes of one disk run. They acknowledge no write that needs two copies, not even as fallbacks."""
    world = stage.world
    await _join_shared_disk(stage)
    await make_available(stage, "loose", "last-writer-wins")
    others = [name for name in world.names if name not in ON_ONE_DISK]
    world.kill(*others)
    await asyncio.sleep(4.0)
    for number, node in enumerate(ON_ONE_DISK * 4):
        is_done = await stage.client.put(node, Target("loose", f"f{number}"), f"v{number}", (SMALL, LARGE)[number % 2])
        expect(not is_done, "a write is acknowledged with all its copies on one disk")
    world.start(*others)
    await world.wait_connected()


async def _join_shared_disk(stage: Stage) -> None:
    await change(stage, *(Change("join", node, machine="box", disk="1") for node in ON_ONE_DISK))
    await settled(stage)


async def _write(stage: Stage, nodes: list[str], prefix: str, expected: dict[str, str]) -> None:
    for number, node in enumerate(nodes):
        path = f"{prefix}{number}"
        expect(await stage.put(node, path, path, (SMALL, LARGE)[number % 2]), f"the write of {path} fails")
        expected[path] = path
