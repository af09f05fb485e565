"""Ranges of chunks: only a part is read and sent, and still no damaged byte reaches a client."""

import asyncio

from dynafs.sim.client import Target
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from dynafs.sim.scenarios.stage import MIDDLE, Stage, expect, rot_all, scenario

#: Does not divide the size of a chunk, so that some ranges cross the end of one.
RANGE_SIZE_BYTES = CHUNK_SIZE_BYTES // 3 - 1


async def _read_in_ranges(stage: Stage) -> None:
    for node in stage.world.names:
        for start in range(0, MIDDLE, RANGE_SIZE_BYTES):
            is_read = await stage.client.get(node, Target("demo", "f"), start, start + RANGE_SIZE_BYTES)
            expect(is_read, "a range cannot be read though two copies are good")


@scenario(WorldOptions(nodes=4))
async def bit_rot_under_ranges(stage: Stage) -> None:
    """A bit flips in every chunk on one disk, after its node has verified them. Owners and other nodes serve ranges
    without it, and these reads alone restore good copies."""
    await stage.put("n1", "f", "v", MIDDLE)
    await asyncio.sleep(1.0)
    await _read_in_ranges(stage)
    rotten = rot_all(stage, "n2")
    await _read_in_ranges(stage)
    await asyncio.sleep(1.0)
    store = stage.world.nodes["n2"].store
    states = {store.chunk_state(chunk_id) for chunk_id in rotten}
    expect(states <= {"present"}, f"after being read in ranges, rotten copies are {states}")
