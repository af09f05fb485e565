"""Ranges of chunks: only a part is read and sent, and still no damaged byte reaches a client."""

import asyncio

from dynafs.core.wire.messages.chunks import StoreChunk
from dynafs.local.ports import Body, RequestHandler
from dynafs.sim.checks.segments import saved_bytes_on
from dynafs.sim.client import Target
from dynafs.sim.environment.caps import SLICED
from dynafs.sim.environment.options import WorldOptions
from dynafs.sim.environment.world import CHUNK_SIZE_BYTES
from dynafs.sim.scenarios.stage import LARGE, MIDDLE, Stage, expect, rot_all, scenario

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


@scenario(WorldOptions(nodes=4, has_text=True, caps={**SLICED, "CLOSE_SIZE_BYTES_MIN": 1}))
async def bit_rot_under_slices(stage: Stage) -> None:
    """Large chunks are stored, and some compressed. A bit flips in each one on a disk before its first read, so only
    stored checksums can find it. Downloads by slices return no wrong byte."""
    paths = [f"f{number}" for number in range(6)]
    is_written = await asyncio.gather(*(stage.put("n1", path, path, LARGE) for path in paths))
    expect(all(is_written), "a write fails")
    await asyncio.sleep(15.0)
    expect(saved_bytes_on(stage.world.nodes["n2"].platter), "nothing was compressed")
    rot_all(stage, "n2")
    for node in stage.world.names:
        for path in paths:
            expect(await stage.get(node, path), "a file cannot be read though two copies are good")


def _damaging_chunks(handler: RequestHandler) -> RequestHandler:
    def damaged(body: Body) -> bytes:
        return bytes([*body[:-1], body[-1] ^ 1])

    return lambda peer, request, body: handler(
        peer, request, damaged(body) if isinstance(request, StoreChunk) else body
    )


@scenario(WorldOptions(caps=SLICED))
async def chunks_damaged_in_transit(stage: Stage) -> None:
    """A bit flips in every chunk on its way to two of three owners. They acknowledge none of them."""
    handlers = {stage.world.nodes[name].peers: stage.world.nodes[name].peers.handler for name in ("n2", "n3")}
    for peers, handler in handlers.items():
        assert handler is not None
        peers.handler = _damaging_chunks(handler)
    expect(not await stage.put("n1", "f", "damaged", MIDDLE), "damaged chunks were acknowledged")
    for peers, handler in handlers.items():
        peers.handler = handler
    expect(await stage.put("n1", "f", "intact", MIDDLE), "a write fails")
