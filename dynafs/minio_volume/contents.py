"""Reads the contents of a version, and verifies them by its ETag.

The ETag is the MD5 of the contents, or with -COUNT the MD5 of the MD5s of the parts. That covers decoding and
decompression too, and is a hundred times faster here than MinIO's hash of each shard.
"""

import hashlib
from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import suppress
from typing import TypeVar

from dynafs.minio_volume.model import Care, StoredVersion, Unreadable
from dynafs.minio_volume.s2 import decompressed

T = TypeVar("T")


class OnlyEtagDiffers(Unreadable):
    """Either intact shards of other contents have taken the place of a version's own, or its ETag is random."""


class _Digests:
    """The MD5s of consecutive parts."""

    def __init__(self, sizes: Sequence[int]) -> None:
        self._sizes = sizes
        self._parts = [hashlib.md5(usedforsecurity=False) for _ in sizes]
        self._part = self._filled_bytes = 0

    def add(self, piece: bytes) -> None:
        rest = memoryview(piece)
        while rest:
            taken = rest[: self._sizes[self._part] - self._filled_bytes]
            self._parts[self._part].update(taken)
            self._filled_bytes += len(taken)
            rest = rest[len(taken) :]
            if rest:
                self._part += 1
                self._filled_bytes = 0

    def etag(self, *, is_multipart: bool) -> str:
        if not is_multipart:
            return self._parts[0].hexdigest()
        joined = hashlib.md5(b"".join(one.digest() for one in self._parts), usedforsecurity=False)
        return f"{joined.hexdigest()}-{len(self._parts)}"


def contents_of(version: StoredVersion, care: Care) -> Generator[bytes, None, None]:
    """Yield the plain contents. They are verified only if the iteration ends without an error.

    Raises Unreadable.
    """
    stored = version.stored
    if stored is None or version.obstacle:
        raise Unreadable(version.obstacle or "it is a delete marker")
    is_multipart = "-" in version.etag
    left_bytes = version.size_bytes
    digests = _Digests(version.part_sizes if is_multipart else [left_bytes])
    pieces = stored.read(care)
    for piece in decompressed(pieces) if version.is_compressed else pieces:
        left_bytes -= len(piece)
        if left_bytes < 0:
            raise Unreadable("its contents are longer than its metadata says")
        digests.add(piece)
        yield piece
    if left_bytes:
        raise Unreadable("its contents are shorter than its metadata says")
    if not version.has_digest or digests.etag(is_multipart=is_multipart) == version.etag:
        return
    if not stored.is_confirmed:
        raise Unreadable("its contents do not match its ETag")
    if not version.is_etag_random:
        raise OnlyEtagDiffers("its contents match MinIO's hashes, but not its ETag")


def read_with(version: StoredVersion, consume: Callable[[Iterable[bytes]], T]) -> T:
    """Pass the contents to a function, again with more care if they do not verify. Raises Unreadable."""
    for care in (Care.NONE, Care.REPAIR):
        with suppress(Unreadable):
            return consume(contents_of(version, care))
    return consume(contents_of(version, Care.HASHES))


def read_whole(version: StoredVersion) -> bytes:
    """Return the verified contents of a small version. Raises Unreadable."""
    return read_with(version, b"".join)
