"""Chunks on one node: handlers for reads and writes, used by peers and by the node's own coordinator."""

import asyncio
from collections.abc import Awaitable
from functools import partial

from dynafs.errors import StoreError
from dynafs.files.name import check_key
from dynafs.jobs.tasks import note_failure
from dynafs.peers.dispatcher import Dispatcher
from dynafs.ports import Answer, Hint, Store, Storing
from dynafs.replica.fence import Fence
from dynafs.replica.hints import HintBook
from dynafs.ring.fragments import is_fragment
from dynafs.threads.pool import compute
from dynafs.wire.buffers import own_buffer
from dynafs.wire.messages.bulk import checked_ids
from dynafs.wire.messages.chunks import (
    NOWHERE,
    ChunkPlaces,
    ChunkReply,
    ChunkStates,
    LocateChunks,
    PrefetchChunks,
    ReadChunk,
    StatChunks,
    StoreChunk,
)
from dynafs.wire.messages.message import Stored
from dynafs.wire.segments import chunk_id_of


class ChunkService:
    """Serves the chunks of one node's store."""

    def __init__(self, store: Store, fence: Fence, hints: HintBook) -> None:
        self._store, self._fence, self._hints = store, fence, hints
        #: {piece id: the read that verifies it}
        self._verifying: dict[bytes, asyncio.Task[bytearray]] = {}

    def register(self, dispatcher: Dispatcher) -> None:
        """Register the handlers for chunk requests from peers."""
        dispatcher.register(ReadChunk, self.read)
        dispatcher.register(PrefetchChunks, lambda _, request, _body: self._prefetch(request))
        dispatcher.register(StoreChunk, self.store)
        dispatcher.register(StatChunks, lambda _, request, _body: self._stat(request))
        dispatcher.register(LocateChunks, lambda _, request, _body: self._locate(request))

    async def _locate(self, request: LocateChunks) -> Answer[ChunkPlaces]:
        found = await self._store.locate_chunks(checked_ids(request.chunk_ids))
        return Answer(ChunkPlaces([(one.segment, one.offset, one.size_bytes) if one else NOWHERE for one in found]))

    def read(
        self,
        _: str,
        request: ReadChunk,
        body: bytes | bytearray,  # noqa: ARG002  a handler's signature
    ) -> Answer[ChunkReply] | Awaitable[Answer[ChunkReply]]:
        """Return a verified chunk, or a range of it. Raises ChunkMissing, ChunkCorrupt, StoreFailed."""
        if request.start < request.stop:
            part = self._store.read_range_now(request.chunk_id, request.start, request.stop)
            # A reply that waits to be sent must keep no more memory than it counts for.
            return self._read_slowly(request) if part is None else _range_answer(request, own_buffer(part))
        found = self._store.read_chunk_now(request.chunk_id)
        return self._read_slowly(request) if found is None else Answer(ChunkReply(), found)

    async def _read_slowly(self, request: ReadChunk) -> Answer[ChunkReply]:
        """Return the range that a request asks for, the whole chunk if it has no such range."""
        if request.start < request.stop:
            part = await self._store.read_range(request.chunk_id, request.start, request.stop)
            if len(part) == request.stop - request.start:
                return _range_answer(request, part)
        return Answer(ChunkReply(), await self._store.read_chunk(request.chunk_id))

    async def _prefetch(self, request: PrefetchChunks) -> Answer[Stored]:
        await self._store.prefetch(request.ranges)
        return Answer(Stored())

    def store(self, _: str, request: StoreChunk, body: bytes | bytearray) -> Storing:
        """Store a chunk for a peer. Raises like `put`."""
        return Storing(self.put(request, body))

    def put(self, request: StoreChunk, body: bytes | bytearray) -> "asyncio.Future[None]":
        """Store a chunk with its reference and the hint of the request; the future resolves when they are durable.

        Raises RingOutdated, RingBehind, HintsFull, StoreFull, RequestInvalid; the future fails with ChunkMismatch or
        StoreError.
        """
        self._fence.check(request.ring_version)
        if is_fragment(request.chunk_id):
            self._fence.check_fragments_allowed()
        if request.keeps_release:
            self._fence.check_room_for_repair(self._store, request.chunk_id)
        return self._fence.track(self._put(request, body))

    def _put(self, request: StoreChunk, body: bytes | bytearray) -> "asyncio.Future[None]":
        chunk_id, upload_id, key = request.chunk_id, request.upload_id, request.key
        check_key(key)
        if not request.hint_for:
            return self._store.put_chunk(
                chunk_id,
                upload_id,
                key,
                body,
                checksum=request.checksum,
                keeps_release=request.keeps_release,
                is_followed=request.is_followed,
            )
        requested = Hint(
            request.hint_for, key, chunk_id, upload_id, size_bytes=len(body), is_counted=request.is_counted
        )
        hint = self._hints.admit(requested)
        stored = self._store.put_chunk(chunk_id, upload_id, key, body, checksum=request.checksum, hint=hint)
        return self._hints.track(hint, stored)

    def _stat(self, request: StatChunks) -> Answer[ChunkStates] | Awaitable[Answer[ChunkStates]]:
        if request.verify:
            return self._verify_chunks(request)
        return self._stat_reply(request, [self._store.chunk_state(one) for one in checked_ids(request.chunk_ids)])

    async def _verify_chunks(self, request: StatChunks) -> Answer[ChunkStates]:
        states, hashes = [], []
        for chunk_id in checked_ids(request.chunk_ids):
            state = self._store.chunk_state(chunk_id)
            if state == "present":
                try:
                    body = await self._read_shared(chunk_id)
                except StoreError as error:
                    state = error.code
                else:
                    hashes.append(await compute(len(body), chunk_id_of, body) if request.wants_hashes else b"")
            states.append(state)
        return self._stat_reply(request, states, b"".join(hashes))

    def _read_shared(self, piece_id: bytes) -> "asyncio.Future[bytearray]":
        """Join the running read of a piece, or start one. It outlives its request: on a disk that takes longer than a
        request may, each repetition would otherwise begin at the end of the queue again."""
        if piece_id not in self._verifying:
            read = self._verifying[piece_id] = asyncio.create_task(self._store.read_chunk(piece_id))
            read.add_done_callback(partial(self._on_read, piece_id))
        return asyncio.shield(self._verifying[piece_id])

    def _on_read(self, piece_id: bytes, read: "asyncio.Task[bytearray]") -> None:
        del self._verifying[piece_id]
        note_failure(read)

    def _stat_reply(self, request: StatChunks, states: list[str], hashes: bytes = b"") -> Answer[ChunkStates]:
        if not request.upload_id:
            return Answer(ChunkStates(states, hashes=hashes))
        present = [one for one, state in zip(checked_ids(request.chunk_ids), states, strict=True) if state == "present"]
        unreferenced = sum(self._store.reference(one, request.upload_id) is None for one in present)
        return Answer(ChunkStates(states, unreferenced, hashes=hashes))


def _range_answer(request: ReadChunk, part: bytearray) -> Answer[ChunkReply]:
    return Answer(ChunkReply(request.checksum_of(part)), part)
