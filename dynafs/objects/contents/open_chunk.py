"""The chunk that an upload is receiving.

Problem: a chunk cannot be sent before its last byte, because its hash names its owners. If each upload kept a whole
chunk in memory, larger chunks would leave room for fewer uploads.

Rule: an upload is sure of memory only for the slice that is arriving. The earlier slices of its chunk stay in memory
while the budget is mostly free, and otherwise wait in the spool. They go there before the upload waits for memory, so
they cannot cause a deadlock. Id and checksum are computed on arrival, so owners reject what was damaged since.
In a crowd, the start of the arriving slice goes there too (`parking`).

Alternatives: shorter chunks on a busy node would make ETags and deduplication depend on the load.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from itertools import chain

from blake3 import blake3
from crc32c import crc32c

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.chunk_buffer import Piece
from dynafs.cluster.admission.reservation import Client, Reservation
from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.core.wire.buffers import copy_into, uncleared_buffer
from dynafs.core.wire.segments import transfer_checksum
from dynafs.errors import Overloaded, StoreError
from dynafs.local.ports.spool import Spool
from dynafs.local.threads.pool import HANDED_SIZE_BYTES_MIN, compute

#: Earlier slices stay in memory while no more than this share of the budget is in use. It suits aws, with ten parts at
#: once.
KEPT_PERCENT_MAX = 40
#: If the spool refuses them, as on a full disk, the upload does not fail before this share is in use.
KEPT_WITHOUT_SPOOL_PERCENT_MAX = 75
#: On a full disk, a client with slices in the spool is disconnected once it is this far behind the minimum rate.
LAG_ON_FULL_DISK_S_MAX = 30.0
DISK_CHECK_INTERVAL_S = 5.0


class _Sums:
    """The hash and the checksum of a chunk's bytes so far. A job may still use them when its upload has ended."""

    def __init__(self) -> None:
        self._hasher = blake3()
        self._crc = 0

    def add(self, pieces: Sequence[Piece]) -> None:
        for piece in pieces:
            # The CRC first: bytes that change between the two must not pass for the chunk.
            self._crc = crc32c(piece, self._crc, gil_release_mode=int(len(piece) >= HANDED_SIZE_BYTES_MIN))
            self._hasher.update(piece)

    def finish(self, last: Sequence[Piece], room: memoryview, copied: Sequence[Piece]) -> tuple[bytes, int]:
        """Add the last pieces, and copy some into `room`; return the chunk's id and its checksum for transfers."""
        self.add(last)
        copy_into(room, copied)
        chunk_id = self._hasher.digest()
        return chunk_id, transfer_checksum(chunk_id, self._crc)


class OpenChunk:
    """Collects the slices of an upload's chunks, one chunk at a time.

    size_bytes: how much of the current chunk has been collected.
    """

    def __init__(self, upload_buffers: ByteBudget, spool: Spool, client: Client | None) -> None:
        self._upload_buffers = upload_buffers
        self._spool = spool
        self._client = client
        self._disk_timer: asyncio.TimerHandle | None = None
        #: the first slices, and those after them
        self._slots: list[int] = []
        self._spooled_bytes = 0
        self._kept: deque[tuple[Sequence[Piece], Reservation]] = deque()
        self._sums = _Sums()
        self.size_bytes = 0

    async def add(self, pieces: Sequence[Piece]) -> None:
        """Add the pieces that complete a slice, which is not the last. Raises Overloaded."""
        await compute(SLICE_SIZE_BYTES, self._sums.add, pieces)
        self.size_bytes += sum(map(len, pieces))
        if self._keep(pieces, KEPT_PERCENT_MAX):
            return
        try:
            await self.spill()
            await self._write(pieces)
        except Overloaded:
            if not self._keep(pieces, KEPT_WITHOUT_SPOOL_PERCENT_MAX):
                raise

    @property
    def kept_bytes(self) -> int:
        """How much of the chunk is in memory."""
        return self.size_bytes - self._spooled_bytes

    async def park(self, pieces: Sequence[Piece]) -> None:
        """Move the chunk to the spool, and append pieces there that do not complete a slice.

        Raises Overloaded, in which case nothing was appended.
        """
        await self.spill()
        if size_bytes := sum(map(len, pieces)):
            await self._write(pieces)
            await compute(size_bytes, self._sums.add, pieces)
            self.size_bytes += size_bytes

    def _keep(self, pieces: Sequence[Piece], percent_max: int) -> bool:
        upload_buffers = self._upload_buffers
        has_room = upload_buffers.held_bytes + SLICE_SIZE_BYTES <= upload_buffers.size_bytes * percent_max // 100
        if not has_room or (reservation := upload_buffers.try_take(SLICE_SIZE_BYTES, self._client)) is None:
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
            if offset := self._spooled_bytes % SLICE_SIZE_BYTES:
                await self._spool.extend(self._slots[-1], offset, pieces)
            else:
                self._slots.append(await self._spool.write(pieces))
        except StoreError as error:
            raise Overloaded(f"the node has neither memory nor disk space for more uploads: {error.message}") from error
        self._spooled_bytes += sum(map(len, pieces))
        if self._disk_timer is None and self._client is not None:
            self._watch_disk(self._client)

    def _watch_disk(self, client: Client) -> None:
        """Check at intervals that a slow client does not keep space which other writes lack."""
        self._disk_timer = asyncio.get_running_loop().call_later(DISK_CHECK_INTERVAL_S, self._watch_disk, client)
        if self._spool.is_disk_full and client.is_waited_for and client.lag_s() >= LAG_ON_FULL_DISK_S_MAX:
            client.cut()

    async def finish(self, last: Sequence[Piece]) -> tuple[bytes, bytes | bytearray, int]:
        """Return the id, body and checksum of the chunk that ends with these pieces, and begin the next one.

        The caller must have reserved memory for the body.
        Raises StoreError.
        """
        size_bytes = self.size_bytes + sum(map(len, last))
        copied = [*chain.from_iterable(pieces for pieces, _ in self._kept), *last]
        if (body := _only_buffer(copied, size_bytes)) is not None:
            room = memoryview(b"")
            copied = []
        else:
            body = uncleared_buffer(size_bytes)
            room = memoryview(body)[self._spooled_bytes :]
        if self._slots:
            await self._spool.read(self._slots, memoryview(body)[: self._spooled_bytes])
        chunk_id, checksum = await compute(size_bytes, self._sums.finish, last, room, copied)
        self.clear()
        return chunk_id, body, checksum

    def clear(self) -> None:
        """Drop all slices."""
        if self._disk_timer is not None:
            self._disk_timer.cancel()
            self._disk_timer = None
        while self._kept:
            self._kept.pop()[1].release()
        if self._slots:
            self._spool.release(self._slots)
        self._slots = []
        self._sums = _Sums()
        self.size_bytes = 0
        self._spooled_bytes = 0


def _only_buffer(pieces: Sequence[Piece], size_bytes: int) -> bytes | bytearray | None:
    """Return the buffer that holds a whole chunk and nothing else, if the pieces are that."""
    whole = memoryview(pieces[0]).obj if len(pieces) == 1 and len(pieces[0]) == size_bytes else None
    return whole if isinstance(whole, bytes | bytearray) and len(whole) == size_bytes else None
