"""Large files on hard disks: their chunks share syncs, and their downloads use the disks of several owners."""

import asyncio

from dynafs.sim.environment.caps import SLICED
from dynafs.sim.environment.disk import DiskConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.stage import LARGE, Stage, expect, rot_all, scenario
from dynafs.wire.messages import Message, ReadChunk

HARD_DISK = DiskConditions(write_s=0.03, sync_s=0.03, read_s=0.015, cached=0.0)


@scenario(WorldOptions(disk=HARD_DISK))
async def power_cut_after_shared_syncs(stage: Stage) -> None:
    """Chunks arrive while others are written. All nodes lose power at the last acknowledgement, and nothing is lost."""
    world = stage.world
    is_written = await asyncio.gather(*(stage.put(node, node, "v", LARGE) for node in world.names))
    expect(all(is_written), "a write fails")
    world.cut_power(*world.names)
    world.start()
    await world.wait_connected()
    for path in world.names:
        expect(await stage.get("n1", path), "an acknowledged file cannot be read")


@scenario(WorldOptions(disk=HARD_DISK, caps=SLICED))
async def download_outlasts_the_owners_that_share_it(stage: Stage) -> None:
    """Other owners take a share of a download. It still ends when one has rotten copies and the other never replies."""
    asked = set[str]()

    def note(node: str, request: Message) -> bool:
        if isinstance(request, ReadChunk):
            asked.add(node)
        return False

    expect(await stage.put("n1", "f", "v", LARGE), "a write fails")
    await asyncio.sleep(2.0)
    Obstacle(stage, "holds", note)
    for _ in range(4):
        expect(await stage.get("n1", "f"), "a read fails")
    expect(asked >= {"n2", "n3"}, "a download leaves the disks of other owners idle")
    rot_all(stage, "n2")
    silence = Obstacle(stage, "holds", lambda node, request: node == "n3" and isinstance(request, ReadChunk))
    expect(await stage.get("n1", "f"), "a file cannot be read though this node has good copies")
    silence.lift()
