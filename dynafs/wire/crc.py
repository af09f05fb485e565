"""The CRC-32C of joined pieces from those of the pieces, without reading their bytes again.

A CRC is the remainder of a polynomial, so appending n bytes multiplies it by x to the power of 8n.
"""

from functools import lru_cache

#: Bit 31 stands for x to the power of 0, as in the CRC itself.
POLYNOMIAL, ONE = 0x82F63B78, 1 << 31


def joined_crc(first_crc: int, second_crc: int, second_size_bytes: int) -> int:
    """Return the CRC of two pieces, one after the other."""
    return _product(first_crc, _power_of_x(8 * second_size_bytes)) ^ second_crc


@lru_cache(maxsize=1024)
def _power_of_x(exponent: int) -> int:
    if exponent < 32:
        return ONE >> exponent
    root = _power_of_x(exponent // 2)
    return _product(ONE >> exponent % 2, _product(root, root))


def _product(left: int, right: int) -> int:
    product = 0
    while left:
        if left & ONE:
            product ^= right
        left = (left & ~ONE) << 1
        right = right >> 1 ^ (POLYNOMIAL if right & 1 else 0)
    return product
