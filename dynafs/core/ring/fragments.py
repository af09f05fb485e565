"""Fragments of erasure-coded chunks: the code, and the ids that say where they live.

    0                          21      29  30  31
    | start of the chunk's id  | mark  | k | m | slot |

A fragment is stored like a chunk with one copy. Its id has the size and the partition of its chunk's id, so messages,
index rows and segment entries need no other layout. The six fragments of a chunk are its stripe.
"""

from typing import NamedTuple

#: Slots below DATA_SLOTS are the quarters of the chunk, the others are parity. Any DATA_SLOTS of them decode.
DATA_SLOTS = 4
PARITY_SLOTS = 2
SLOTS = DATA_SLOTS + PARITY_SLOTS
CODE = f"{DATA_SLOTS}+{PARITY_SLOTS}"
#: Bytes stored per byte.
OVERHEAD = SLOTS / DATA_SLOTS
#: Smaller chunks keep whole copies: six small writes would cost more than they save.
CODED_SIZE_BYTES_MIN = 512 << 10
#: Bytes that the ids of a chunk and of its fragments share.
STRIPE_SIZE_BYTES = 21
_MARK = b"\xd7FRAGMT\x9e" + bytes((DATA_SLOTS, PARITY_SLOTS))
_ENDINGS = tuple(_MARK + bytes((slot,)) for slot in range(SLOTS))


class Place(NamedTuple):
    """A node, and the id of a fragment or a whole chunk that belongs there."""

    node: str
    piece_id: bytes


def stripe_of(some_id: bytes) -> bytes:
    """Return what the ids of a chunk and its fragments have in common."""
    return some_id[:STRIPE_SIZE_BYTES]


def fragment_id(some_id: bytes, slot: int) -> bytes:
    """Return the id of the fragment in a slot, given the id of its chunk, its stripe or another of its fragments."""
    return some_id[:STRIPE_SIZE_BYTES] + _ENDINGS[slot]


def is_fragment(some_id: bytes) -> bool:
    """Return whether an id is that of a fragment."""
    return some_id[STRIPE_SIZE_BYTES:] in _ENDINGS


def slot_of(piece_id: bytes) -> int:
    """Return the slot of a fragment."""
    return piece_id[-1]


def is_codable(size_bytes: int) -> bool:
    """Return whether a chunk of this size may be stored as fragments."""
    return size_bytes >= CODED_SIZE_BYTES_MIN


def is_smaller_whole(size_bytes: int, stored_bytes: int, n: int) -> bool:
    """Return whether n compressed copies take no more than fragments may. Parity hardly compresses."""
    return n * stored_bytes <= OVERHEAD * size_bytes
