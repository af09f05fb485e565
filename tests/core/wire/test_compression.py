"""The compressed form of chunks, whatever a disk returns instead of it."""

import random

import pytest

from dynafs.core.wire.compression import compress, decompress, decompress_range, stated_size_bytes
from dynafs.core.wire.frames import BODY_SIZE_BYTES_MAX

pytestmark = pytest.mark.everyday

TEXT = b"".join(b"line %d\n" % number for number in range(60))


@pytest.mark.parametrize("size_bytes", [100, 256 << 10, (256 << 10) + 1, (1 << 20) + 1, 16 << 20])
def test_chunk_comes_back(size_bytes: int) -> None:
    body = (b"abc" * size_bytes)[:size_bytes]
    frame = compress(body)
    assert stated_size_bytes(frame[:18]) == size_bytes
    assert decompress(frame, size_bytes) == body


def test_stored_frame_stays_readable() -> None:
    frame = bytes.fromhex("28b52ffd6018007500003864796e6166732001000e528b11")
    assert decompress(frame, stated_size_bytes(frame)) == b"dynafs " * 40


@pytest.mark.parametrize("body", [b"", b"a", random.Random(1).randbytes(9000) + bytes(1000)], ids=len)
def test_small_saving_is_not_worth_a_frame(body: bytes) -> None:
    assert compress(body) is None


def test_frame_with_other_contents_yields_nothing() -> None:
    frame = compress(TEXT)
    assert not any(decompress(frame[:end], len(TEXT)) for end in range(len(frame)))
    assert not decompress(frame + b"x", len(TEXT))
    assert not decompress(frame, len(TEXT) - 1)
    assert not decompress(frame, len(TEXT) + 1)
    assert not decompress(frame, 1 << 60)
    assert stated_size_bytes(compress(bytes(BODY_SIZE_BYTES_MAX + 1))) is None


@pytest.mark.parametrize(("start", "stop"), [(0, 1), (262_143, 262_145), (262_144, 524_288), (1_299_990, 1_300_000)])
def test_range_of_a_large_chunk_comes_back(start: int, stop: int) -> None:
    body = random.randbytes(650_000).hex().encode()
    stored = compress(body)
    assert decompress_range(lambda begin, end: stored[begin:end], len(body), start, stop) == body[start:stop]


@pytest.mark.parametrize("slice_bytes", [1 << 20, 468], ids=["one frame", "several"])
def test_no_flipped_bit_raises_or_changes_the_size(monkeypatch, slice_bytes: int) -> None:
    monkeypatch.setattr("dynafs.core.wire.compression.SLICE_SIZE_BYTES", slice_bytes)
    frame = compress(TEXT)
    for bit in range(8 * len(frame)):
        damaged = bytearray(frame)
        damaged[bit // 8] ^= 1 << bit % 8
        assert len(decompress(damaged, len(TEXT))) in (0, len(TEXT))
        stated_size_bytes(bytes(damaged))


def test_range_of_a_chunk_with_another_size_yields_nothing() -> None:
    body = bytes(2 << 20)
    stored = compress(body)
    for size_bytes, expected in ((len(body), bytes(10)), (len(body) + 1, b"")):
        assert decompress_range(lambda start, stop: stored[start:stop], size_bytes, 0, 10) == expected
