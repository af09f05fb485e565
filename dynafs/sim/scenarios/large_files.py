"""Large files on hard disks: their chunks share syncs, and their downloads use the disks of several owners."""

import asyncio

from dynafs.core.wire.messages.chunks import ReadChunk
from dynafs.core.wire.messages.message import Message
from dynafs.sim.environment.caps import SLICED
from dynafs.sim.environment.disk import DiskConditions
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from dynafs.sim.scenarios.coded_stage import Obstacle
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, expect, resume_jobs, rot_all, scenario, stop_jobs

HARD_DISK = DiskConditions(write_s=0.03, sync_s=0.03, read_s=0.015, cached=0.0)


def _watch_reads(stage: Stage) -> set[str]:
    """Return a live set of the nodes that others ask for chunks."""
    asked = set[str]()

    def note(node: str, request: Message) -> bool:
        if isinstance(request, ReadChunk):
            asked.add(node)
        return False

    Obstacle(stage, "holds", note)
    return asked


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
    expect(await stage.put("n1", "f", "v", LARGE), "a write fails")
    await asyncio.sleep(2.0)
    asked = _watch_reads(stage)
    for _ in range(4):
        expect(await stage.get("n1", "f"), "a read fails")
    expect(asked >= {"n2", "n3"}, "a download leaves the disks of other owners idle")
    rot_all(stage, "n2")
    silence = Obstacle(stage, "holds", lambda node, request: node == "n3" and isinstance(request, ReadChunk))
    expect(await stage.get("n1", "f"), "a file cannot be read though this node has good copies")
    silence.lift()


@scenario(WorldOptions(disk=DiskConditions(cached=0.0)))
async def queues_at_all_disks_are_not_hedged(stage: Stage) -> None:
    """Downloads begin together, and queue at every disk. No chunk is read twice."""
    nodes = stage.world.nodes
    expect(await stage.put("n1", "f", "v", MIDDLE), "a write fails")
    await asyncio.sleep(2.0)
    stop_jobs(stage, *nodes["n1"].services.jobs.by_name)
    asked = _watch_reads(stage)
    for node in nodes.values():
        node.disk_conditions.bytes_per_s = 30 * CHUNK_SIZE_BYTES
    expect(all(await asyncio.gather(*(stage.get(name, "f") for name in [*nodes] * 6))), "a read fails")
    expect(not asked, "a read from a healthy disk is hedged")
    resume_jobs(stage)
