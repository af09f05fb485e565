"""Digests of the body of an upload: those that the client has announced, and the MD5 of its ETag.

They are computed while the body arrives. A large piece is hashed in a thread, so that the event loop goes on with other
requests and with sending the piece to its owners.
"""

import asyncio
import hashlib
from typing import NamedTuple

from blake3 import blake3

from dynafs.cluster.admission.chunk_buffer import Piece
from dynafs.core.wire.hashing import Hasher, feed
from dynafs.errors import DigestMismatch
from dynafs.local.threads.pool import COMPUTING, HANDED_SIZE_BYTES_MIN


class ExpectedDigest(NamedTuple):
    """A digest of the whole body that the client has announced.

    field: the name of the header that announced it.
    algorithm: "md5", "sha-256" or "blake3".
    """

    field: str
    algorithm: str
    digest: bytes


class BodyDigests:
    """The digests of one body."""

    def __init__(self, expected: tuple[ExpectedDigest, ...], *, has_md5: bool = False) -> None:
        """Create a hasher for each algorithm that is needed.

        expected: the announced digests, which are checked when the body is complete.
        has_md5: whether to compute the MD5 even if the client has announced none.
        """
        self._expected = expected
        algorithms = dict.fromkeys([*(one.algorithm for one in expected), *(["md5"] if has_md5 else [])])
        self._hashers = {algorithm: _new_hasher(algorithm) for algorithm in algorithms}
        self._running: asyncio.Future[None] | None = None

    async def add(self, *pieces: Piece) -> None:
        """Hash the next bytes of the body, once those before are hashed."""
        if not self._hashers:
            return
        await self._settle()
        if sum(map(len, pieces)) < HANDED_SIZE_BYTES_MIN:
            self.update(*pieces)
        else:
            self._running = COMPUTING.run(self.update, *pieces)

    def update(self, *pieces: Piece) -> None:
        """Hash the next bytes in the calling thread. Requires that no `add` is under way."""
        for hasher in self._hashers.values():
            for piece in pieces:
                feed(hasher, piece)

    async def _settle(self) -> None:
        if self._running is not None:
            await self._running
            self._running = None

    async def check(self) -> None:
        """Wait until all bytes are hashed. Raises DigestMismatch unless the body has the announced digests."""
        await self._settle()
        for expected in self._expected:
            if (actual := self._hashers[expected.algorithm].digest()) != expected.digest:
                raise DigestMismatch(expected.field, expected.digest.hex(), actual.hex())

    @property
    def md5(self) -> bytes:
        """The MD5 of the body, after `check`."""
        return self._hashers["md5"].digest()


def _new_hasher(algorithm: str) -> Hasher:
    if algorithm == "blake3":
        return blake3()
    return hashlib.md5(usedforsecurity=False) if algorithm == "md5" else hashlib.sha256()
