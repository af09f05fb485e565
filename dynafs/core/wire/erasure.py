"""Reed-Solomon coding of chunks, by pyeclib with ISA-L's Cauchy matrix.

Only the library's payloads are stored: its headers differ between releases. It decodes damaged input to wrong bytes
without an error, so every result is compared with the chunk's id. It aborts the process on anything but `bytes`.
"""

from collections.abc import Mapping, Sequence
from functools import cache, lru_cache
from itertools import combinations
from typing import Any, NamedTuple

from crc32c import crc32c

from dynafs.core.ring.fragments import DATA_SLOTS, PARITY_SLOTS, SLOTS, fragment_id
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.buffers import copy_into, uncleared_buffer
from dynafs.core.wire.crc import joined_crc
from dynafs.core.wire.fragments import (
    TRAILER_SIZE_BYTES,
    Buffer,
    FragmentOrigin,
    origin_of,
    payload_of,
    payload_size_bytes,
    trailer_of,
)
from dynafs.core.wire.parity import ParityCoder, find_coder
from dynafs.core.wire.segments import chunk_id_of, transfer_checksum
from dynafs.errors import ChunkMismatch, StoreRefused

#: A sample chunk.
_SAMPLE = bytes(range(251)) * 16
#: The CRC of its six payloads as every release stores them.
_SAMPLE_CRC = 1735603895


class EncodedFragment(NamedTuple):
    """A newly encoded fragment, with its `transfer_checksum`."""

    body: bytearray
    checksum: int


class Decoded(NamedTuple):
    """A chunk that matches its id."""

    chunk_id: bytes
    body: bytes | bytearray


@cache
def _driver() -> Any:
    from pyeclib.ec_iface import ECDriver  # noqa: PLC0415  only clusters with a code load the library

    return ECDriver(k=DATA_SLOTS, m=PARITY_SLOTS, ec_type="isa_l_rs_cauchy")


@cache
def _coder() -> ParityCoder | None:
    _driver()  # loads ISA-L
    return find_coder()


def backend_problem() -> str:
    """Return why this installation cannot code chunks, and the remedy; empty if it can."""
    try:
        fragments = encode_proven(chunk_id_of(_SAMPLE), _SAMPLE)
    except Exception as error:  # noqa: BLE001  the library's own errors cannot be named without it
        cause = f"{type(error).__name__}: {error}"
    else:
        if crc32c(b"".join(map(payload_of, fragments))) == _SAMPLE_CRC:
            return ""
        cause = "it computes other fragments"
    return (
        f"pyeclib with ISA-L does not work ({cause}); install its wheel, which exists for Linux on x86-64 and arm64, "
        "or build it against liberasurecode with ISA-L"
    )


def check_backend(state: RingState | None) -> None:
    """Raise StoreRefused if a ring has fragments, and this installation could neither write nor rebuild them."""
    if state is not None and state.newest.holders and (problem := backend_problem()):
        raise StoreRefused(f"the cluster uses erasure coding, but {problem}")


@lru_cache(maxsize=64)
def _headers(payload_bytes: int) -> tuple[bytes, ...]:
    """Return the library's header for each slot. They depend only on the size."""
    return tuple(one[:-payload_bytes] for one in _driver().encode(bytes(DATA_SLOTS * payload_bytes)))


def encode(chunk_id: bytes, body: Buffer, checksum: int | None = None) -> list[bytes]:
    """Return the six fragments of a chunk. Raises like `make_stripe`."""
    return [bytes(one.body) for one in make_stripe(chunk_id, body, checksum)]


def make_stripe(chunk_id: bytes, body: Buffer, checksum: int | None = None) -> list[EncodedFragment]:
    """Return the six fragments of a chunk, to be sent. Raises ChunkMismatch if the body is not the chunk: holders could
    not tell.

    checksum: a `transfer_checksum` of the body, which saves hashing it.
    """
    origin = FragmentOrigin(chunk_id, len(body))
    bodies = _without_trailers(body)
    # The fragments are checked instead of the body, so that nothing can change between the check and their CRCs.
    parts = _unpadded([payload_of(one) for one in bodies], len(body))
    fragments = []
    chunk_crc = 0
    for slot, fragment in enumerate(bodies):
        part = parts[slot] if slot < DATA_SLOTS else b""
        crc = crc32c(part)
        chunk_crc = joined_crc(chunk_crc, crc, len(part))
        crc = crc32c(payload_of(fragment)[len(part) :], crc)
        fragment[-TRAILER_SIZE_BYTES:] = trailer = trailer_of(origin, slot, crc)
        fragments.append(
            EncodedFragment(fragment, transfer_checksum(fragment_id(chunk_id, slot), crc32c(trailer, crc)))
        )
    if transfer_checksum(chunk_id, chunk_crc) != checksum and (actual := chunk_id_of(b"".join(parts))) != chunk_id:
        raise ChunkMismatch(chunk_id.hex(), actual.hex())
    return fragments


def _without_trailers(body: Buffer) -> list[bytearray]:
    """Return the six payloads of a chunk, each with room for its trailer."""
    step = payload_size_bytes(len(body))
    fragments = [uncleared_buffer(step + TRAILER_SIZE_BYTES) for _ in range(SLOTS)]
    if (coder := _coder()) is None:
        for fragment, coded in zip(fragments, _driver().encode(bytes(body)), strict=True):
            payload_of(fragment)[:] = memoryview(coded)[-step:]
        return fragments
    for slot in range(DATA_SLOTS):
        quarter = memoryview(body)[slot * step : (slot + 1) * step]
        payload = payload_of(fragments[slot])
        copy_into(payload, (quarter, bytes(step - len(quarter))))
    coder.fill(fragments, step)
    return fragments


def encode_proven(chunk_id: bytes, body: Buffer) -> list[bytes]:
    """Like `encode`, after a trial decode with both parities, for fragments that will replace all whole copies."""
    fragments = encode(chunk_id, body)
    trial = _assemble(dict(list(enumerate(fragments))[PARITY_SLOTS:]), len(body))
    if trial != body:
        raise ChunkMismatch(chunk_id.hex(), chunk_id_of(trial).hex())
    return fragments


def decode(fragments: Mapping[int, Buffer]) -> Decoded | None:
    """Return the chunk of {slot: verified fragment}; None if no four of them decode to its id."""
    for slots in combinations(sorted(fragments), DATA_SLOTS):
        origins = {origin_of(fragments[slot]) for slot in slots}
        if len(origins) == 1:
            chunk_id, size_bytes = origins.pop()
            body = _assemble({slot: fragments[slot] for slot in slots}, size_bytes)
            if chunk_id_of(body) == chunk_id:
                return Decoded(chunk_id, body)
    return None


def rebuild_part(parts: dict[int, memoryview], slot: int) -> memoryview:
    """Return a range of a quarter, unverified.

    parts: {slot: the same range of its payload}, of four fragments.
    """
    size_bytes = min(map(len, parts.values()))
    return memoryview(_assemble_payloads(parts, DATA_SLOTS * size_bytes))[slot * size_bytes :][:size_bytes]


def _assemble(fragments: Mapping[int, Buffer], size_bytes: int) -> bytes | bytearray:
    return _assemble_payloads({slot: payload_of(body) for slot, body in fragments.items()}, size_bytes)


def _assemble_payloads(payloads: dict[int, memoryview], size_bytes: int) -> bytes | bytearray:
    if (coder := _coder()) is None:
        return _assemble_by_driver(payloads, size_bytes)
    step = payload_size_bytes(size_bytes)
    body = uncleared_buffer(DATA_SLOTS * step)
    _fill_quarters(coder, payloads, [memoryview(body)[slot * step : (slot + 1) * step] for slot in range(DATA_SLOTS)])
    del body[size_bytes:]
    return body


def _fill_quarters(coder: ParityCoder, payloads: Mapping[int, memoryview], quarters: Sequence[memoryview]) -> None:
    copies = {slot: quarter for slot, quarter in enumerate(quarters) if slot in payloads}
    for slot, quarter in copies.items():
        copy_into(quarter, [payloads[slot]])
    coder.rebuild({**payloads, **copies}, quarters)


def _assemble_by_driver(payloads: dict[int, memoryview], size_bytes: int) -> bytes:
    if missing := [slot for slot in range(DATA_SLOTS) if slot not in payloads]:
        payload_bytes = payload_size_bytes(size_bytes)
        known = [_headers(payload_bytes)[slot] + payload for slot, payload in payloads.items()]
        for slot, rebuilt in zip(missing, _driver().reconstruct(known, list(missing)), strict=True):
            payloads[slot] = memoryview(rebuilt)[-payload_bytes:]
    return b"".join(_unpadded([payloads[slot] for slot in range(DATA_SLOTS)], size_bytes))


def _unpadded(payloads: Sequence[memoryview], size_bytes: int) -> list[memoryview]:
    return [one[: max(size_bytes - slot * len(one), 0)] for slot, one in enumerate(payloads[:DATA_SLOTS])]
