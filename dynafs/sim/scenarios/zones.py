"""Machines with several nodes, which fail together."""

import asyncio

from dynafs.ring.change import Change
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.ring import change, see_all, settled
from dynafs.sim.scenarios.stage import LARGE, SMALL, Stage, expect, scenario

MACHINES = {"a": ("n1", "n2"), "b": ("n3", "n4"), "c": ("n5", "n6")}


@scenario(WorldOptions(nodes=6))
async def zone_loses_power(stage: Stage) -> None:
    """Three machines have two nodes each. One machine after the other loses power during an upload, and the last one
    comes back with empty disks. The others serve every acknowledged file and keep taking writes."""
    world, expected = stage.world, dict[str, str]()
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


async def _write(stage: Stage, nodes: list[str], prefix: str, expected: dict[str, str]) -> None:
    for number, node in enumerate(nodes):
        path = f"{prefix}{number}"
        expect(await stage.put(node, path, path, (SMALL, LARGE)[number % 2]), f"the write of {path} fails")
        expected[path] = path
