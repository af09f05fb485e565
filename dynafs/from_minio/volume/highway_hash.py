"""HighwayHash-256, with the key by which MinIO protects each shard. PyPI has no usable package, and this does only a
few MB/s, so it is for finding the damaged shard once something else has shown damage."""

import struct
from collections.abc import Sequence
from operator import itemgetter

SIZE_BYTES = 32
_LANES = struct.Struct("<4Q")
_KEY = _LANES.unpack(bytes.fromhex("4be734fa8e238acd263e83e6bb968552040f935da39f441497e09d1322de36a0"))
_MUL0 = (0xDBE6D5D5FE4CCE2F, 0xA4093822299F31D0, 0x13198A2E03707344, 0x243F6A8885A308D3)
_MUL1 = (0x3BD39E10CB0EF593, 0xC0ACF169B5F18A8C, 0xBE5466CF34E90C6C, 0x452821E638D01377)
_ZIPPER = (3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7)
_zipped = itemgetter(*_ZIPPER, *(16 + place for place in _ZIPPER))
_HALF = (1 << 32) - 1
_LANE = (1 << 64) - 1
_PAIR = (1 << 128) - 1


class _State:
    def __init__(self) -> None:
        self.mul0 = list(_MUL0)
        self.mul1 = list(_MUL1)
        self.v0 = [one ^ key for one, key in zip(_MUL0, _KEY, strict=True)]
        self.v1 = [one ^ _swapped(key) for one, key in zip(_MUL1, _KEY, strict=True)]

    def update(self, packet: Sequence[int]) -> None:
        v0 = self.v0
        v1 = self.v1
        mul0 = self.mul0
        mul1 = self.mul1
        for lane, word in enumerate(packet):
            v1[lane] = (v1[lane] + mul0[lane] + word) & _LANE
            mul0[lane] ^= (v1[lane] & _HALF) * (v0[lane] >> 32)
            v0[lane] = (v0[lane] + mul1[lane]) & _LANE
            mul1[lane] ^= (v0[lane] & _HALF) * (v1[lane] >> 32)
        self.v0 = _plus_zipped(v0, v1)
        self.v1 = _plus_zipped(v1, self.v0)

    def update_with_rest(self, rest: bytes) -> None:
        size = len(rest)
        self.v0 = [(one + (size << 32) + size) & _LANE for one in self.v0]
        self.v1 = [_rotated(one >> 32, size) << 32 | _rotated(one & _HALF, size) for one in self.v1]
        words = rest[: size & ~3]
        odd = rest[len(words) :]
        packet = bytearray(words.ljust(SIZE_BYTES, b"\0"))
        if size & 16:
            packet[28:] = rest[-4:]
        elif odd:
            packet[16:19] = odd[0], odd[len(odd) >> 1], odd[-1]
        self.update(_LANES.unpack(packet))

    def finish(self) -> bytes:
        for _ in range(10):
            self.update([_swapped(self.v0[lane]) for lane in (2, 3, 0, 1)])
        digest = b""
        for lane in (0, 2):
            low = _joined_sums(self.v0, self.mul0, lane)
            high = _joined_sums(self.v1, self.mul1, lane) & _PAIR >> 2
            digest += (low ^ high << 1 ^ high << 2).to_bytes(16, "little")
        return digest


def highway_hash(data: bytes) -> bytes:
    """Return the hash of a shard."""
    state = _State()
    end = len(data) - len(data) % SIZE_BYTES
    for packet in _LANES.iter_unpack(data[:end]):
        state.update(packet)
    if data[end:]:
        state.update_with_rest(data[end:])
    return state.finish()


def _swapped(lane: int) -> int:
    return lane >> 32 | (lane & _HALF) << 32


def _rotated(half: int, count: int) -> int:
    return (half << count | half >> 32 - count) & _HALF


def _plus_zipped(lanes: Sequence[int], others: Sequence[int]) -> list[int]:
    zipped = _LANES.unpack(bytes(_zipped(_LANES.pack(*others))))
    return [(one + other) & _LANE for one, other in zip(lanes, zipped, strict=True)]


def _joined_sums(lanes: Sequence[int], others: Sequence[int], first: int) -> int:
    low, high = ((lanes[lane] + others[lane]) & _LANE for lane in (first, first + 1))
    return high << 64 | low
