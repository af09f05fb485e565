"""The ETag of contents, computed as nodes do."""

import hashlib
import os
from collections.abc import Iterator

from blake3 import blake3

from dynafs.client.portable import OPEN_FLAGS, read_at
from dynafs.core.files.version import etag_of

PIECE_SIZE_BYTES = 1 << 20


class ContentDigest:
    """Computes the ETag of contents that are stored in chunks of this size."""

    def __init__(self, chunk_size_bytes: int) -> None:
        self._chunk_size_bytes = chunk_size_bytes
        self._ids: list[bytes] = []
        self._hash = blake3()
        self._left = chunk_size_bytes

    def update(self, piece: bytes) -> None:
        """Add the next bytes."""
        view = memoryview(piece)
        while view:
            if not self._left:
                self._ids.append(self._hash.digest())
                self._hash = blake3()
                self._left = self._chunk_size_bytes
            part = view[: self._left]
            self._hash.update(part)
            self._left -= len(part)
            view = view[len(part) :]

    def etag(self) -> str:
        """Return the ETag of all bytes added."""
        return etag_of([*self._ids, self._hash.digest()])


class Md5Digest:
    """Computes the ETag of contents that were stored with their MD5 as ETag."""

    def __init__(self) -> None:
        self._hash = hashlib.md5(usedforsecurity=False)

    def update(self, piece: bytes) -> None:
        """Add the next bytes."""
        self._hash.update(piece)

    def etag(self) -> str:
        """Return the ETag of all bytes added."""
        return self._hash.hexdigest()


def etag_of_range(descriptor: int, start: int, stop: int, chunk_size_bytes: int) -> str:
    """Return the ETag of some bytes of an open file, as if they were a file of their own. Raises OSError."""
    return _etag_of(ContentDigest(chunk_size_bytes), descriptor, start, stop)


def etag_of_file(path: str, chunk_size_bytes: int | None) -> str:
    """Return the ETag of a local file, which is its MD5 if `chunk_size_bytes` is None. Raises OSError."""
    digest = Md5Digest() if chunk_size_bytes is None else ContentDigest(chunk_size_bytes)
    descriptor = os.open(path, os.O_RDONLY | OPEN_FLAGS)
    try:
        return _etag_of(digest, descriptor, 0, os.fstat(descriptor).st_size)
    finally:
        os.close(descriptor)


def _etag_of(digest: ContentDigest | Md5Digest, descriptor: int, start: int, stop: int) -> str:
    for piece in _pieces(descriptor, start, stop):
        digest.update(piece)
    return digest.etag()


def _pieces(descriptor: int, start: int, stop: int) -> Iterator[bytes]:
    while start < stop and (piece := read_at(descriptor, min(PIECE_SIZE_BYTES, stop - start), start)):
        yield piece
        start += len(piece)
