"""Keeps the client of an upload alive while the node has no room for its bytes.

Problem: behind a slow link, an upload can wait minutes for its turn. Its client is then blocked in sending and gives
up, usually after 60 s. No heartbeat helps: the client is not reading, and a proxy would take it for the response.

Rule: when nothing was read from the client for a while, read a little into the spool. Read the end of a body at once,
because it may be in socket buffers already: the client then waits for the response, and heartbeats follow the body.

Alternatives: reading a few bytes at a time does not wake a sender, which needs a third of its socket buffer free.
Spooling whole bodies would move the queue to the disk, and report progress to clients that the node does not make.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from typing import NamedTuple, Self

from crc32c import crc32c

from dynafs.cluster.admission.delay import DELAY_S, on_delay
from dynafs.core.files.layout import SLICE_SIZE_BYTES
from dynafs.errors import StoreError, StoreFailed
from dynafs.local.ports.spool import Spool
from dynafs.objects.contents.chunker import BodyInfo

#: The client is read after this many checks, `DELAY_S` apart, without a read.
QUIET_CHECKS = 3
#: How much is read then.
STEP_BYTES = 2 << 20
#: The end of a body that is read at once. Linux gives a sender up to 4 MiB of buffer, and a receiver up to 6.
TAIL_BYTES = 16 << 20
#: Collected in memory for one slot of the spool. No budget covers it, like the buffers of the connection.
BATCH_BYTES = 256 << 10
#: Reading ahead pauses while the spool holds this much, which leaves half of it to `open_chunk`.
SPOOLED_BYTES_MAX = 2 << 30


class _Spooled(NamedTuple):
    slot: int
    size_bytes: int
    crc: int


class ReadAhead:
    """The pieces of a body, in order. Use as an async context manager, which also reports the upload as delayed."""

    def __init__(self, source: AsyncIterator[bytes], body: BodyInfo, spool: Spool) -> None:
        self._source = source
        self._size_bytes = body.size_bytes
        self._spool = spool
        self._has_client = body.client is not None
        #: what was read ahead: first in the spool, then in memory
        self._spooled: deque[_Spooled] = deque()
        self._batch = bytearray()
        self._read_bytes = self._quiet_checks = 0
        self._is_reading = False
        #: the upload has room again, and waits for the reading ahead to end
        self._is_wanted = False
        #: how the source ended while it was read ahead: StopAsyncIteration, or its error
        self._end: Exception | None = None
        self._task: asyncio.Task[None] | None = None

    async def __aenter__(self) -> Self:
        """Start to watch the upload."""
        self._timer = asyncio.get_running_loop().call_later(DELAY_S, self._check)
        return self

    async def __aexit__(self, *_: object) -> None:
        """Drop what was read ahead."""
        self._timer.cancel()
        try:
            if self._task is not None:
                self._task.cancel()
                await asyncio.wait([self._task])
        finally:
            # Their tracebacks hold this object, and after a late end of the body the frames of the upload.
            self._task = self._end = None
            if self._spooled:
                self._spool.release([one.slot for one in self._spooled])

    def __aiter__(self) -> Self:
        """Return the iterator itself."""
        return self

    async def __anext__(self) -> bytes:
        """Return the next piece. Raises what the source raises, and StoreError."""
        while self._task is not None and not self._task.done() and not self._spooled:
            self._is_wanted = True
            await asyncio.wait([self._task])
            self._is_wanted = False
        if self._end is not None and not isinstance(self._end, StopAsyncIteration):
            raise self._end
        if self._spooled:
            return await self._unspool()
        if self._batch:
            piece = bytes(self._batch)
            self._batch = bytearray()
            return piece
        if self._end is not None:
            raise self._end
        return await self._read()

    async def _read(self) -> bytes:
        self._is_reading = True
        piece = await anext(self._source)
        self._is_reading = False
        self._quiet_checks = 0
        self._read_bytes += len(piece)
        return piece

    def _check(self) -> None:
        on_delay.get()()
        if not self._has_client:
            return
        self._timer = asyncio.get_running_loop().call_later(DELAY_S, self._check)
        self._quiet_checks += 1
        # `_is_reading` stays set once the source has ended.
        if self._quiet_checks > QUIET_CHECKS and not self._is_reading and (self._task is None or self._task.done()):
            self._task = asyncio.create_task(self._read_ahead())

    async def _read_ahead(self) -> None:
        """Read the next step. If the spool has no room, the client has to wait."""
        goal_bytes = self._read_bytes + STEP_BYTES
        try:
            while not self._is_wanted and await self._make_room():
                if self._read_bytes >= goal_bytes and not self._is_in_tail:
                    return
                piece = await self._read()
                self._batch += piece
        except Exception as error:  # noqa: BLE001  `__anext__` raises it
            self._end = error

    @property
    def _is_in_tail(self) -> bool:
        return self._size_bytes is not None and self._size_bytes - self._read_bytes <= TAIL_BYTES

    async def _make_room(self) -> bool:
        """Move a full batch to the spool; return whether there is room for more."""
        while len(self._batch) >= BATCH_BYTES:
            if self._spool.held_bytes >= SPOOLED_BYTES_MAX:
                return False
            data = self._batch[:SLICE_SIZE_BYTES]
            crc = crc32c(data)
            try:
                slot = await self._spool.write([data])
            except StoreError:
                return False
            self._spooled.append(_Spooled(slot, len(data), crc))
            del self._batch[: len(data)]
        return True

    async def _unspool(self) -> bytes:
        first = self._spooled[0]
        data = bytearray(first.size_bytes)
        await self._spool.read([first.slot], memoryview(data))
        self._spool.release([self._spooled.popleft().slot])
        # No id of a chunk covers these bytes yet.
        if crc32c(data) != first.crc:
            raise StoreFailed("the spool has damaged the bytes of an upload")
        return bytes(data)
