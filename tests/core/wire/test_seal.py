"""Sealed records: any frames, any slicing; nothing altered, dropped, repeated, moved or inserted gets through."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.wire.frames import Frame, FrameKind, encode_frame
from dynafs.core.wire.noise import Cipher
from dynafs.core.wire.seal import (
    BATCH_SIZE_BYTES_MAX,
    LARGE_RECORD_SIZE_BYTES_MAX,
    OVERHEAD_SIZE_BYTES,
    RECORD_SIZE_BYTES_MAX,
    SealedDecoder,
    Sealer,
)
from dynafs.errors import RemoteProtocolError

pytestmark = pytest.mark.everyday

KEY = bytes(range(32))
FRAMES = st.lists(
    st.tuples(
        st.sampled_from(FrameKind), st.integers(0, 2**32 - 1), st.binary(max_size=200),
        st.one_of(st.binary(max_size=100), st.integers(10_000, 700_000).map(bytes)),
    ),
    max_size=6,
)  # fmt: skip
RECORD_SIZES = st.sampled_from([RECORD_SIZE_BYTES_MAX, 100_001, LARGE_RECORD_SIZE_BYTES_MAX])


def pieces(frames: list[tuple]) -> list[bytes]:
    """Return headers and bodies as a connection queues them."""
    return [one for kind, rid, head, body in frames for one in (encode_frame(kind, rid, head, len(body)), body) if one]


def sealed(frames: list[tuple], record_bytes: int = RECORD_SIZE_BYTES_MAX) -> bytes:
    sealer = Sealer(Cipher(KEY))
    sealer.add(pieces(frames), record_bytes)
    return b"".join(iter(sealer.take, b""))


def feed(decoder: SealedDecoder, data: bytes, cuts: list[int]) -> list[Frame]:
    found, position = [], 0
    for cut in [*cuts, len(data)]:
        rest = memoryview(data)[position : position + cut]
        position += cut
        while rest:
            room = decoder.get_buffer()
            taken = min(len(room), len(rest))
            room[:taken] = rest[:taken]
            rest = rest[taken:]
            found += decoder.buffer_updated(taken)
    return found


@given(FRAMES, st.lists(st.integers(1, 70_000), max_size=20), st.integers(0, 2000), RECORD_SIZES)
def test_frames_arrive_whatever_the_slicing(
    frames: list[tuple], cuts: list[int], early: int, record_bytes: int
) -> None:
    """Also when some of the bytes came with the handshake."""
    data = sealed(frames, record_bytes)
    decoder = SealedDecoder(Cipher(KEY), data[:early])
    found = decoder.buffer_updated(0) + feed(decoder, data[early:], cuts)
    assert found == [Frame(*frame) for frame in frames]


def test_nothing_of_a_frame_can_be_read() -> None:
    data = sealed([(FrameKind.REQUEST, 7, b"name of a file", b"contents" * 10_000)])
    assert b"name" not in data
    assert b"contents" not in data


def stream() -> tuple[list[bytes], list[Frame]]:
    """Return five records with a frame each."""
    sealer, records, frames = Sealer(Cipher(KEY)), [], []
    for number in range(5):
        sealer.add(pieces([(FrameKind.REQUEST, number, b"head", b"body" * number)]))
        records.append(bytes(sealer.take()))
        frames.append(Frame(FrameKind.REQUEST, number, b"head", b"body" * number))
    return records, frames


@given(st.integers(0, 4), st.integers(0, 10_000), st.integers(1, 255))
def test_altered_record_is_not_opened_nor_anything_behind_it(which: int, position: int, flip: int) -> None:
    """With an altered length a record may wait for more bytes; that is no sign of life."""
    records, frames = stream()
    damaged = bytearray(records[which])
    damaged[position % len(damaged)] ^= flip
    decoder, found = SealedDecoder(Cipher(KEY), b""), []
    try:
        for record in (*records[:which], bytes(damaged), *records[which + 1 :]):
            found += feed(decoder, record, [])
    except RemoteProtocolError:
        pass
    else:
        assert not decoder.has_progressed
    assert found == frames[:which]


@pytest.mark.parametrize(
    "order",
    [(0, 2), (0, 0), (0, 2, 1), (0, 1, 1, 2), (1,)],
    ids=["dropped", "repeated", "moved", "inserted", "begun late"],
)
def test_records_out_of_order_are_refused(order: tuple[int, ...]) -> None:
    records, frames = stream()
    decoder, found = SealedDecoder(Cipher(KEY), b""), []
    for number in order[:-1]:
        try:
            found += feed(decoder, records[number], [])
        except RemoteProtocolError:
            break
    else:
        with pytest.raises(RemoteProtocolError):
            feed(decoder, records[order[-1]], [])
    assert found == frames[: len(found)]


def test_record_over_the_limit_is_refused_before_it_is_there() -> None:
    decoder = SealedDecoder(Cipher(KEY), b"")
    with pytest.raises(RemoteProtocolError, match="over the limit"):
        feed(decoder, (LARGE_RECORD_SIZE_BYTES_MAX + 1).to_bytes(4, "big") + bytes(OVERHEAD_SIZE_BYTES), [])


def test_large_bodies_are_sealed_a_bounded_part_at_a_time() -> None:
    """So that the event loop is never blocked for long, and a slow peer does not double what is held for it."""
    sealer = Sealer(Cipher(KEY))
    sealer.add([bytes(5 * BATCH_SIZE_BYTES_MAX)])
    sizes = [len(one) for one in iter(sealer.take, b"")]
    assert len(sizes) >= 5
    assert max(sizes) <= BATCH_SIZE_BYTES_MAX + OVERHEAD_SIZE_BYTES * (BATCH_SIZE_BYTES_MAX // RECORD_SIZE_BYTES_MAX)
