"""MinIO's erasure code, which none of pyeclib's backends matches.

Shard n is the value at x = n of the polynomial through the data shards, in GF(256) modulo 0x11d. So Lagrange's formula
gives any shard from any others, and `bytes.translate` multiplies a whole shard at once.
"""

from collections.abc import Mapping
from functools import cache

_ORDER = 255


def _powers() -> list[int]:
    powers = [1]
    for _ in range(_ORDER - 1):
        doubled = powers[-1] << 1
        powers.append(doubled ^ 0x11D if doubled > _ORDER else doubled)
    return powers


_POWERS = _powers()
_LOGARITHMS = {power: exponent for exponent, power in enumerate(_POWERS)}


def shard_from(known: Mapping[int, bytes], number: int) -> bytes:
    """Return the shard with a number, given as many shards of equal length as there are data shards."""
    if number in known:
        return known[number]
    total = 0
    for own, shard in known.items():
        exponent = sum(_LOGARITHMS[number ^ other] - _LOGARITHMS[own ^ other] for other in known if other != own)
        total ^= int.from_bytes(shard.translate(_products(exponent % _ORDER)))
    return total.to_bytes(max(map(len, known.values())))


@cache
def _products(exponent: int) -> bytes:
    """Return the table that multiplies each byte by a power of 2."""
    return bytes([0, *(_POWERS[(_LOGARITHMS[byte] + exponent) % _ORDER] for byte in range(1, _ORDER + 1))])
