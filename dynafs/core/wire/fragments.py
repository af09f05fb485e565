"""The body of a fragment, on disk and between nodes.

    | payload … | chunk id, 32 bytes | size of the chunk, 4 | crc32c, 4 |

The payload comes first, so that an offset in a quarter of the chunk is the same offset in its fragment. The CRC covers
all before it and then the fragment's id. It takes the place of the hash, which only the decoded chunk has.
"""

import struct
from collections.abc import Iterator
from typing import NamedTuple

from crc32c import crc32c

from dynafs.core.ring.fragments import DATA_SLOTS, fragment_id, is_fragment, stripe_of
from dynafs.core.wire.segments import chunk_id_of

_ORIGIN = struct.Struct(">32sI")
_CRC = struct.Struct(">I")
TRAILER_SIZE_BYTES = _ORIGIN.size + _CRC.size

Buffer = bytes | bytearray | memoryview


class FragmentOrigin(NamedTuple):
    """The chunk that a fragment was cut from."""

    chunk_id: bytes
    size_bytes: int


def payload_size_bytes(size_bytes: int) -> int:
    """Return the size of each payload of a chunk. The last quarter is padded with zeros."""
    return -(-size_bytes // DATA_SLOTS)


def pack_fragment(origin: FragmentOrigin, slot: int, payload: Buffer) -> bytes:
    """Return the body of a fragment."""
    return b"".join((payload, trailer_of(origin, slot, crc32c(payload, gil_release_mode=0))))


def trailer_of(origin: FragmentOrigin, slot: int, payload_crc: int) -> bytes:
    """Return what follows the payload of a fragment."""
    packed = _ORIGIN.pack(*origin)
    return packed + _CRC.pack(crc32c(packed + fragment_id(origin.chunk_id, slot), payload_crc))


def origin_of(body: Buffer) -> FragmentOrigin:
    """Return the origin of a verified fragment, given its body or just its trailer."""
    return FragmentOrigin(*_ORIGIN.unpack_from(body, len(body) - TRAILER_SIZE_BYTES))


def payload_of(body: Buffer) -> memoryview:
    """Return the payload of a verified fragment."""
    return memoryview(body)[:-TRAILER_SIZE_BYTES]


def checked_id(claimed_id: bytes, body: Buffer) -> bytes:
    """Return the claimed id exactly if the body is that chunk or fragment; for a chunk, always its hash."""
    if not is_fragment(claimed_id):
        return chunk_id_of(body)
    return claimed_id if _is_intact(claimed_id, memoryview(body)) else bytes(len(claimed_id))


def _is_intact(piece_id: bytes, body: memoryview) -> bool:
    if len(body) <= TRAILER_SIZE_BYTES:
        return False
    chunk_id, size_bytes = origin_of(body)
    return (
        stripe_of(chunk_id) == stripe_of(piece_id)
        and len(body) == payload_size_bytes(size_bytes) + TRAILER_SIZE_BYTES
        and _CRC.pack(crc32c(piece_id, crc32c(body[: -_CRC.size], gil_release_mode=0))) == body[-_CRC.size :]
    )


def quarters(origin: FragmentOrigin, start: int, stop: int) -> Iterator[tuple[bytes, int, int]]:
    """Yield (fragment id, start, stop) of the parts of data fragments that make up a range of their chunk."""
    step = payload_size_bytes(origin.size_bytes)
    for slot in range(start // step, -(-stop // step)):
        yield fragment_id(origin.chunk_id, slot), max(start - slot * step, 0), min(stop - slot * step, step)
