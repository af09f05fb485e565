"""The whole copies and fragments on simulated disks, and where a ring puts them."""

import re
from contextlib import suppress

from dynafs.core.ring import Ring, partition_of
from dynafs.core.ring.fragments import Place, fragment_id
from dynafs.core.wire.compression import decompress
from dynafs.core.wire.fragments import checked_id
from dynafs.core.wire.segments import MAGIC, decode_entry_header
from dynafs.errors import RemoteProtocolError
from dynafs.local.storage.recovery import indexed_key
from dynafs.sim.environment.medium import Platter


def intact_body(platter: Platter, piece_id: bytes) -> bytes | None:
    """Return the bytes of a piece, None if it is missing or damaged."""
    place = platter.index.chunk(piece_id)
    if place is None or place.segment not in platter.files:
        return None
    body = platter.files[place.segment].content[place.offset : place.offset + place.size_bytes]
    body = decompress(body, place.chunk_size_bytes) if place.is_compressed else body
    return bytes(body) if checked_id(piece_id, body) == piece_id else None


def unindexed_pieces(platter: Platter) -> set[bytes]:
    """Return the intact pieces that only recovery will find: a put syncs its segment, but not its row of the index."""
    found = set()
    for number, file in platter.files.items():
        tail = bytes(file.synced[int(platter.index.get("node", indexed_key(number)) or b"0") :])
        for magic in re.finditer(MAGIC, tail):
            with suppress(RemoteProtocolError):
                entry = tail[magic.start() :]
                header = decode_entry_header(entry)
                if checked_id(header.chunk_id, entry[header.body_offset : header.size_bytes]) == header.chunk_id:
                    found.add(header.chunk_id)
    return found


def slot_places(ring: Ring, chunk_id: bytes) -> list[Place]:
    """Return the places of a chunk's fragments by slot; none if the ring has no holders."""
    holders = ring.holders[partition_of(chunk_id, ring.partition_count)] if ring.holders else ()
    return [Place(node, fragment_id(chunk_id, slot)) for slot, node in enumerate(holders)]
