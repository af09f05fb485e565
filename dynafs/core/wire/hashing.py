"""Hashes and authentication codes of small data.

Problem: hash functions give the interpreter lock away for more than 2047 bytes. When another thread takes it, a request
waits for longer than the hash takes: under load, a PUT of 4 KiB costs up to a fifth more.

Rule: small data is hashed in parts that keep the lock. Larger data takes so long that other threads may work meanwhile.
"""

import hmac
from typing import Protocol

#: Largest part that keeps the lock.
PART_SIZE_BYTES = 2047
#: Largest data that is hashed in parts.
SMALL_SIZE_BYTES_MAX = 8192


class Hasher(Protocol):
    """A running digest."""

    def update(self, data: bytes | bytearray | memoryview, /) -> object:
        """Add bytes."""
        ...

    def digest(self) -> bytes:
        """Return the digest of all bytes so far."""
        ...


def feed(hasher: Hasher, data: bytes | bytearray | memoryview) -> None:
    """Add data to a digest."""
    size_bytes = len(data)
    if size_bytes > SMALL_SIZE_BYTES_MAX:
        hasher.update(data)
        return
    for start in range(0, size_bytes, PART_SIZE_BYTES):
        hasher.update(data[start : start + PART_SIZE_BYTES])


def mac_of(secret: bytes, data: bytes, algorithm: str = "sha256") -> bytes:
    """Return the HMAC of data. `hmac.digest` gives the lock away whatever the size."""
    return hmac.new(secret, data, algorithm).digest()
