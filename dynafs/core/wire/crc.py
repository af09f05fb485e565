"""The CRC of joined pieces from those of the pieces, without reading their bytes again.

A CRC is the remainder of a polynomial, so appending n bytes multiplies it by x to the power of 8n.
"""

from functools import lru_cache

#: Polynomials are bit-reversed, like the CRC itself: their highest bit stands for x to the power of 0.
CRC32C = 0x82F63B78


def joined_crc(first_crc: int, second_crc: int, second_size_bytes: int, polynomial: int = CRC32C) -> int:
    """Return the CRC of two pieces, one after the other."""
    return _product(first_crc, _power_of_x(8 * second_size_bytes, polynomial), polynomial) ^ second_crc


@lru_cache(maxsize=2048)
def _power_of_x(exponent: int, polynomial: int) -> int:
    if exponent < polynomial.bit_length():
        return 1 << (polynomial.bit_length() - 1 - exponent)
    # All sizes share the powers of two, so those stay in the cache.
    part = 1 << (exponent - 1).bit_length() - 1
    return _product(_power_of_x(part, polynomial), _power_of_x(exponent - part, polynomial), polynomial)


def _product(left: int, right: int, polynomial: int) -> int:
    product = 0
    one = 1 << (polynomial.bit_length() - 1)
    while left:
        if left & one:
            product ^= right
        left = (left & ~one) << 1
        right = right >> 1 ^ (polynomial if right & 1 else 0)
    return product
