"""Checksums that S3 clients may ask for (X-Amz-Checksum-*), of a body and of a file made of parts."""

import hashlib
import platform
import zlib
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Protocol

from crc32c import crc32c

from dynafs.core.wire.crc import CRC32C, joined_crc
from dynafs.http.s3.errors import S3Error

try:
    from awscrt import checksums as awscrt
except ImportError:  # the extra `s3` is not installed
    awscrt = None

#: {algorithm: size of its checksums in bytes}
SIZES_BYTES: Mapping[str, int] = {
    "crc32": 4, "crc32c": 4, "crc64nvme": 8, "sha1": 20, "sha256": 32, "sha512": 64, "md5": 16, "xxhash3": 8,
    "xxhash64": 8, "xxhash128": 16,
}  # fmt: skip
#: Of the CRCs, bit-reversed.
_POLYNOMIALS = {"crc32": 0xEDB88320, "crc32c": CRC32C, "crc64nvme": 0x9A6C9329AC4BC9B5}
#: Those that can be computed of a whole file from its parts.
LINEAR = tuple(_POLYNOMIALS)
#: {algorithm: how awscrt begins it}
_XXHASH = {"xxhash3": "new_xxhash3_64", "xxhash64": "new_xxhash64", "xxhash128": "new_xxhash3_128"}


class Checksum(Protocol):
    """A running checksum."""

    def update(self, data: bytes, /) -> object:
        """Add bytes."""
        ...

    def digest(self) -> bytes:
        """Return the checksum of all bytes so far."""
        ...


class _Crc:
    """A checksum that is a number."""

    def __init__(self, function: Callable[[bytes, int], int], size_bytes: int) -> None:
        self._function = function
        self._size_bytes = size_bytes
        self._value = 0

    def update(self, data: bytes, /) -> None:
        """Add bytes."""
        self._value = self._function(data, self._value)

    def digest(self) -> bytes:
        """Return the checksum of all bytes so far."""
        return self._value.to_bytes(self._size_bytes, "big")


class _XXHash:
    """A checksum of awscrt that is computed at most once."""

    def __init__(self, running: Any) -> None:
        self._running = running
        self._digest = b""

    def update(self, data: bytes, /) -> None:
        """Add bytes. awscrt takes no writable buffer here."""
        self._running.update(bytes(data))

    def digest(self) -> bytes:
        """Return the checksum of all bytes; nothing can be added afterwards."""
        self._digest = self._digest or bytes(self._running.finalize())
        return self._digest


#: awscrt uses processor instructions for CRC32 only on arm64. Elsewhere, zlib is faster.
_crc32 = awscrt.crc32 if awscrt is not None and platform.machine() in ("aarch64", "arm64") else zlib.crc32
_OWN: Mapping[str, Callable[[], Checksum]] = {
    "crc32": partial(_Crc, _crc32, 4),
    "crc32c": partial(_Crc, crc32c, 4),
    "md5": partial(hashlib.md5, usedforsecurity=False),
    "sha1": partial(hashlib.sha1, usedforsecurity=False),
    "sha256": hashlib.sha256,
    "sha512": hashlib.sha512,
}


def new_checksum(algorithm: str) -> Checksum:
    """Return a running checksum. Raises S3Error for an algorithm that this node does not have."""
    check_algorithm(algorithm)
    if algorithm in _OWN:
        return _OWN[algorithm]()
    if awscrt is None:
        raise S3Error("NotImplemented", f"{algorithm} needs `pip install awscrt` on the nodes; use CRC32")
    if algorithm in _XXHASH:
        return _XXHash(getattr(awscrt.XXHash, _XXHASH[algorithm])())
    return _Crc(awscrt.crc64nvme, SIZES_BYTES[algorithm])


def check_algorithm(algorithm: str) -> None:
    """Raise S3Error unless this is the lower-case name of one of S3's checksum algorithms."""
    if algorithm not in SIZES_BYTES:
        raise S3Error("InvalidRequest", f"checksum algorithm {algorithm[:50]!r}: use one of {', '.join(SIZES_BYTES)}")


def default_type(algorithm: str) -> str:
    """Return the checksum type that Amazon uses for a multipart object, given the algorithm's lower-case name."""
    return "FULL_OBJECT" if algorithm == "crc64nvme" else "COMPOSITE"


def check_type(kind: str, algorithm: str) -> None:
    """Raise S3Error unless a multipart object can have this type of checksum.

    kind: the checksum type, which may be empty.
    algorithm: the algorithm's name in lower case, which may also be empty.
    """
    is_possible = {
        "": True,
        "FULL_OBJECT": not algorithm or algorithm in LINEAR,
        "COMPOSITE": algorithm != "crc64nvme",
    }
    if not is_possible.get(kind, False):
        raise S3Error("InvalidRequest", f"The {kind[:50]} checksum type cannot be used with this algorithm")


def joined_checksum(algorithm: str, digests: Sequence[bytes], sizes: Sequence[int], kind: str) -> str | None:
    """Compute a multipart object's checksum from those of its parts. Return None if the algorithm does not allow it.

    sizes: the sizes of the parts in bytes.
    kind: FULL_OBJECT for the checksum of all bytes, or COMPOSITE for the checksum of the parts' checksums, which can
        always be computed.
    """
    if kind == "COMPOSITE":
        checksum = new_checksum(algorithm)
        checksum.update(b"".join(digests))
        return f"{b64encode(checksum.digest()).decode()}-{len(digests)}"
    if algorithm not in LINEAR:
        return None
    value = 0
    polynomial = _POLYNOMIALS[algorithm]
    for digest, size_bytes in zip(digests, sizes, strict=True):
        value = joined_crc(value, int.from_bytes(digest, "big"), size_bytes, polynomial)
    return b64encode(value.to_bytes(len(digests[0]), "big")).decode()
