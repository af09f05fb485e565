"""The form that a chunk must have after all faults and jobs have ended."""

import zlib

from dynafs.core.ring.fragments import Place, is_codable
from dynafs.core.wire.erasure import decode, encode
from dynafs.sim.coding.pieces import intact_body, slot_places
from dynafs.sim.environment.world import World

#: A chunk must stay whole if it compresses to less than the first share, and be coded above the second. Nodes decide by
#: a sample and with another compressor, so either form is right in between.
WHOLE_BELOW = 0.4
CODED_ABOVE = 0.8


def due_pieces(world: World, chunk_id: bytes) -> dict[Place, bytes | None]:
    """Return {place: the bytes that it must hold, None if they are nowhere to be found}."""
    ring = world.ring_state.ring
    copies = [Place(node, chunk_id) for node in world.owners(chunk_id)]
    slots = slot_places(ring, chunk_id) if ring.code else []
    body = next(filter(None, (body_at(world, one) for one in copies)), None)
    fragments = {slot: found for slot, one in enumerate(slots) if (found := body_at(world, one))}
    if body is None and (decoded := decode(fragments)) is not None:
        body = bytes(decoded.body)
    if slots and body is not None and is_codable(len(body)):
        share = len(zlib.compress(body)) / len(body)
        if share > CODED_ABOVE or (share >= WHOLE_BELOW and fragments):
            return dict(zip(slots, map(bytes, encode(chunk_id, body)), strict=True))
    return dict.fromkeys(copies, body)


def body_at(world: World, place: Place) -> bytes | None:
    """Return the intact piece at a place, if there is one."""
    return intact_body(world.nodes[place.node].platter, place.piece_id)
