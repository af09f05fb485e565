"""Encrypts the body of an upload as it arrives, so that chunks, records and the spool only ever see blocks."""

from collections.abc import AsyncIterator, Iterator, Sequence
from functools import partial
from typing import cast

import msgspec
from blake3 import blake3

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.chunk_buffer import ChunkBuffer, Piece
from dynafs.core.files import Version
from dynafs.core.files.envelope import NONCE_SIZE_BYTES, OVERHEAD_BYTES, PLAINTEXT_SIZE_BYTES, stored_size_bytes
from dynafs.core.files.version import ETAG_DIGEST, etag_of
from dynafs.core.wire.buffers import uncleared_buffer
from dynafs.local.ports import Clock
from dynafs.local.threads.pool import HANDED_SIZE_BYTES_MIN, compute
from dynafs.objects.contents.chunker import EncryptionPlan, UploadPlan, size_mismatch
from dynafs.objects.contents.digests import BodyDigests

ETAG_SIZE_BYTES = 16
#: Beside this many uploads, each piece is encrypted on arrival, so that a client that pauses keeps less than a block.
CROWD_COUNT = 128


class _PlainEtag:
    """The ETag of the native API, which its clients compute from the chunks that the plain body would have."""

    def __init__(self, chunk_size_bytes: int) -> None:
        self._chunk_size_bytes = self._room_bytes = chunk_size_bytes
        self._ids: list[bytes] = []
        self._hasher = blake3()

    def add(self, piece: Piece) -> None:
        view = memoryview(piece)
        while len(view) > self._room_bytes:
            self._ids.append(self._hasher.update(view[: self._room_bytes]).digest())
            view = view[self._room_bytes :]
            self._hasher = blake3()
            self._room_bytes = self._chunk_size_bytes
        self._hasher.update(view)
        self._room_bytes -= len(view)

    def result(self) -> str:
        return etag_of([*self._ids, self._hasher.digest()])


class BodyEncryptor:
    """Encrypts one body."""

    def __init__(self, plan: UploadPlan, encryption: EncryptionPlan, clock: Clock) -> None:
        self._body = plan.body
        self._encryption = encryption
        self._clock = clock
        self._etag = encryption.etag
        self._fields: dict[str, str] = {}
        if encryption.key.envelope.has_customer_key:
            self._etag = clock.random_bytes(ETAG_SIZE_BYTES).hex()
            self._fields = {ETAG_DIGEST: "none"}
        elif plan.body.has_md5_etag:
            self._fields = {ETAG_DIGEST: "md5"}
        self._digests = BodyDigests(plan.body.expected, has_md5=plan.body.has_md5_etag and not self._etag)
        self._plain_etag = None if self._etag or plan.body.has_md5_etag else _PlainEtag(plan.chunk_size_bytes)
        self._size_bytes = 0
        self._block_count = 0
        self._rest = bytearray()

    def stored_plan(self, plan: UploadPlan) -> UploadPlan:
        """Return the plan for storing the blocks."""
        size_bytes = self._body.size_bytes and stored_size_bytes(self._body.size_bytes)
        body = self._body._replace(size_bytes=size_bytes, expected=(), has_md5_etag=False)
        return plan._replace(body=body, describe=self._described)

    async def blocks(self, source: AsyncIterator[bytes], upload_buffers: ByteBudget) -> AsyncIterator[bytes]:
        """Yield the blocks of a body, several at a time. Raises BodyIncomplete, DigestMismatch.

        upload_buffers: the budget in which each of the node's uploads has a reservation.
        """
        # Enough to be hashed and encrypted in a thread. No budget covers it, like the buffers of the connection.
        batch = ChunkBuffer()
        announced_bytes = self._body.size_bytes
        async for piece in source:
            batch.add(piece)
            self._size_bytes += len(piece)
            del piece
            if announced_bytes is not None and self._size_bytes > announced_bytes:
                break
            if batch.size_bytes >= HANDED_SIZE_BYTES_MIN or upload_buffers.reservation_count > CROWD_COUNT:
                yield await self._encrypted(batch.take_pieces())
        if announced_bytes not in (None, self._size_bytes):
            raise size_mismatch(self._size_bytes, announced_bytes or 0)
        yield await self._encrypted(batch.take_pieces(), is_last=True)
        await self._digests.check()

    async def _encrypted(self, pieces: Sequence[Piece], *, is_last: bool = False) -> bytes:
        await self._digests.add(*pieces)
        size_bytes = len(self._rest) + sum(map(len, pieces))
        if not is_last:
            size_bytes -= size_bytes % PLAINTEXT_SIZE_BYTES
        # The clock is for the event loop alone.
        nonces = [self._clock.random_bytes(NONCE_SIZE_BYTES) for _ in range(0, size_bytes, PLAINTEXT_SIZE_BYTES)]
        stored = uncleared_buffer(size_bytes + OVERHEAD_BYTES * len(nonces))
        await compute(size_bytes, partial(self._encrypt, pieces, nonces, memoryview(stored), is_last=is_last))
        # Nothing changes the buffer any more, so it can stand in for a copy.
        return cast("bytes", stored)

    def _encrypt(self, pieces: Sequence[Piece], nonces: Sequence[bytes], room: memoryview, *, is_last: bool) -> None:
        """Fill `room` with the blocks that these pieces complete."""
        plain = [block for piece in pieces for block in self._cut(piece)]
        if is_last and self._rest:
            plain.append(self._rest)
        key, part, _ = self._encryption
        for block, nonce in zip(plain, nonces, strict=True):
            size_bytes = len(block) + OVERHEAD_BYTES
            key.encrypt_block(part, self._block_count, nonce, block, room[:size_bytes])
            room = room[size_bytes:]
            self._block_count = self._block_count + 1

    def _cut(self, piece: Piece) -> Iterator[Piece]:
        """Yield the plain blocks that a piece completes."""
        if self._plain_etag is not None:
            self._plain_etag.add(piece)
        view = memoryview(piece)
        while len(view) >= (lacking_bytes := PLAINTEXT_SIZE_BYTES - len(self._rest)):
            yield self._rest + view[:lacking_bytes] if self._rest else view[:lacking_bytes]
            view = view[lacking_bytes:]
            self._rest = bytearray()
        self._rest += view

    def _described(self, stored: Version) -> Version:
        """Return the draft of the file from that of its blocks."""
        key, part, _ = self._encryption
        etag = self._etag or (self._digests.md5.hex() if self._plain_etag is None else self._plain_etag.result())
        draft = msgspec.structs.replace(
            stored,
            size_bytes=self._size_bytes,
            etag=etag,
            metadata=stored.metadata | self._fields,
            envelope=key.envelope.with_parts([(part, self._size_bytes)]),
        )
        return key.concealed(draft, self._clock.random_bytes)
