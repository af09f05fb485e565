"""The whole copies and fragments on simulated disks, and where a ring puts them."""

from dynafs.ring import Ring, partition_of
from dynafs.ring.fragments import Place, fragment_id
from dynafs.sim.environment.medium import Platter
from dynafs.wire.compression import decompress
from dynafs.wire.fragments import checked_id


def intact_body(platter: Platter, piece_id: bytes) -> bytes | None:
    """Return the bytes of a piece, None if it is missing or damaged."""
    place = platter.index.chunk(piece_id)
    if place is None or place.segment not in platter.files:
        return None
    body = platter.files[place.segment].content[place.offset : place.offset + place.size_bytes]
    body = decompress(body, place.chunk_size_bytes) if place.is_compressed else body
    return bytes(body) if checked_id(piece_id, body) == piece_id else None


def slot_places(ring: Ring, chunk_id: bytes) -> list[Place]:
    """Return the places of a chunk's fragments by slot; none if the ring has no holders."""
    holders = ring.holders[partition_of(chunk_id, ring.partition_count)] if ring.holders else ()
    return [Place(node, fragment_id(chunk_id, slot)) for slot, node in enumerate(holders)]
