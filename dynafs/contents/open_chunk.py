"""The chunk that an upload is receiving.

Problem: a chunk cannot be sent before its last byte, because its hash names its owners. If each upload kept a whole
chunk in memory, larger chunks would leave room for fewer uploads.

Rule: an upload is sure of memory only for the slice that is arriving. The earlier slices of its chunk stay in memory
while the budget is mostly free, and otherwise wait in the spool. They go there before the upload waits for memory, so
they cannot cause a deadlock. Id and checksum are computed on arrival, so owners reject what was damaged since.

Alternatives: shorter chunks on a busy node would make ETags and deduplication depend on the load.
"""

from collections import deque
from collections.abc import Sequence
from itertools import chain

from blake3 import blake3
from crc32c import crc32c

from dynafs.admission.budget import ByteBudget
from dynafs.admission.chunk_buffer import Piece
from dynafs.admission.reservation import Client, Reservation
from dynafs.errors import Overloaded, StoreError
from dynafs.files.layout import SLICE_SIZE_BYTES
from dynafs.ports.spool import Spool
from dynafs.wire.buffers import uncleared_buffer
from dynafs.wire.segments import transfer_checksum

#: Earlier slices stay in memory while no more than this share of the budget is in use. If the spool refuses them, as
#: on a full disk, the upload is not failed before the second share is.
KEPT_PERCENT_MAX, KEPT_WITHOUT_SPOOL_PERCENT_MAX = 25, 75


class OpenChunk:
    """Collects the slices of one chunk after another. size_bytes: of the slices so far."""

    def __init__(self, seats: ByteBudget, spool: Spool, client: Client | None) -> None:
        self._seats, self._spool, self._client = seats, spool, client
        #: the first slices, and those after them
        self._slots: list[int] = []
        self._kept: deque[tuple[Sequence[Piece], Reservation]] = deque()
        self._hasher, self._crc, self.size_bytes = blake3(), 0, 0

    async def add(self, pieces: Sequence[Piece]) -> None:
        """Add a whole slice that is not the last. Raises Overloaded."""
        self._hash(pieces)
        self.size_bytes += SLICE_SIZE_BYTES
        if self._keep(pieces, KEPT_PERCENT_MAX):
            return
        try:
            await self.spill()
            await self._write(pieces)
        except Overloaded:
            if not self._keep(pieces, KEPT_WITHOUT_SPOOL_PERCENT_MAX):
                raise

    def _hash(self, pieces: Sequence[Piece]) -> None:
        for piece in pieces:
            # The CRC first: bytes that change between the two must not pass for the chunk.
            self._crc = crc32c(piece, self._crc, gil_release_mode=0)
            self._hasher.update(piece)

    def _keep(self, pieces: Sequence[Piece], percent_max: int) -> bool:
        seats = self._seats
        has_room = seats.held_bytes + SLICE_SIZE_BYTES <= seats.size_bytes * percent_max // 100
        if not has_room or (reservation := seats.try_take(SLICE_SIZE_BYTES, self._client)) is None:
            return False
        for _, earlier in self._kept:
            earlier.restart()  # whether a client is slow depends on its time for a slice
        self._kept.append((pieces, reservation))
        return True

    async def spill(self) -> None:
        """Move the slices in memory to the spool. Raises Overloaded."""
        while self._kept:
            await self._write(self._kept[0][0])
            self._kept.popleft()[1].release()

    async def _write(self, pieces: Sequence[Piece]) -> None:
        try:
            self._slots.append(await self._spool.write(pieces))
        except StoreError as error:
            raise Overloaded(f"the node has neither memory nor disk space for more uploads: {error.message}") from error

    async def finish(self, last: Sequence[Piece]) -> tuple[bytes, bytes | bytearray, int]:
        """Return the id, body and checksum of the chunk that ends with these pieces, and begin the next one. The caller
        has reserved memory for the body. Raises StoreError."""
        self._hash(last)
        in_memory = [*chain.from_iterable(pieces for pieces, _ in self._kept), *last] if self._kept else last
        body = await self._after_spooled(in_memory) if self._slots else b"".join(in_memory)
        chunk_id, crc = self._hasher.digest(), self._crc
        self.clear()
        return chunk_id, body, transfer_checksum(chunk_id, crc)

    async def _after_spooled(self, pieces: Sequence[Piece]) -> bytearray:
        filled = len(self._slots) * SLICE_SIZE_BYTES
        body = uncleared_buffer(filled + sum(map(len, pieces)))
        room = memoryview(body)
        await self._spool.read(self._slots, room)
        for piece in pieces:
            room[filled : filled + len(piece)] = piece
            filled += len(piece)
        return body

    def clear(self) -> None:
        """Drop all slices."""
        while self._kept:
            self._kept.pop()[1].release()
        if self._slots:
            self._spool.release(self._slots)
        self._hasher.reset()
        self._slots, self._crc, self.size_bytes = [], 0, 0
