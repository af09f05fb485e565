"""The intake: receives a large body of known length in a thread, in pieces as large as a chunk.

Problem: on its way through the transport, aiohttp's parser and its stream, each byte is copied three times by the event
loop.

Rule: when many bytes are waiting, the transport is paused, and a thread reads them into what becomes their chunk.
Otherwise the transport reads as usual, so a slow client holds neither a thread nor that buffer, and `Pace` sees all of
its pauses. The parser would miss the bytes that threads read, so from the first of these on the intake stands in for
it. It only counts, and a new parser gets whatever follows the body.
"""

import asyncio
from typing import Protocol

from aiohttp import StreamReader

from dynafs.aiohttp_internals import Parsed, buffered_size_bytes
from dynafs.threads.sockets import Lender, LentSocket, lender_of
from dynafs.wire.buffers import uncleared_buffer

#: A thread is not worth it for fewer bytes, neither if they are all that waits nor if they are all that the body lacks.
TAKEN_SIZE_BYTES_MIN = 64 << 10
#: No budget covers a piece until its upload has taken it. So the requests of a node share this much, in powers of two.
PIECES_SIZE_BYTES = 32 << 20
#: Limits of a share: the least that is hashed in a thread, and a chunk of the default size.
PIECE_SIZE_BYTES_MIN, PIECE_SIZE_BYTES_MAX = 256 << 10, 4 << 20


class Connection(Protocol):
    """What an intake uses of a `ClientConnection`; its docstrings apply."""

    transport: asyncio.Transport | None

    @property
    def busy_count(self) -> int:
        """The node's connections that have a request."""
        ...

    @property
    def is_reading(self) -> bool:
        """Whether all that the transport has read was passed on."""
        ...

    def hold_reading(self, intake: "Intake") -> None:
        """Pause the transport, and let the intake stand in for the parser."""
        ...

    def release_reading(self) -> None:
        """Let the transport read again."""
        ...

    def parse_after_body(self, data: bytes) -> Parsed:
        """Begin a new parser with these bytes."""
        ...


class Intake:
    """One body, which has begun to arrive in a stream."""

    def __init__(self, connection: Connection, content: StreamReader, size_bytes: int) -> None:
        self._connection, self._content, self._size_bytes = connection, content, size_bytes
        self._job: asyncio.Future[int] | None = None
        self._is_holding = False

    @property
    def _left_bytes(self) -> int:
        return self._size_bytes - self._content.total_bytes

    async def receive(self) -> bytearray | None:
        """Return the next bytes, usually to the end of their chunk. None or empty: read the stream instead."""
        content = self._content
        buffered_bytes = buffered_size_bytes(content)
        share_bytes = PIECES_SIZE_BYTES >> (self._connection.busy_count - 1).bit_length()
        piece_bytes = min(max(share_bytes, PIECE_SIZE_BYTES_MIN), PIECE_SIZE_BYTES_MAX)
        room_bytes = piece_bytes - (content.total_bytes - buffered_bytes) % piece_bytes
        if room_bytes - buffered_bytes < TAKEN_SIZE_BYTES_MIN:
            # Reading the stream would let the transport read on, and the next piece would be as short.
            room_bytes += PIECE_SIZE_BYTES_MIN
        wanted_bytes = min(room_bytes - buffered_bytes, self._left_bytes)
        lender = self._lender(buffered_bytes) if wanted_bytes >= TAKEN_SIZE_BYTES_MIN else None
        if lender is None:
            self.release()
            return None
        self._is_holding = True
        self._connection.hold_reading(self)
        # Allocated here, because each thread would keep its own freed memory.
        room = uncleared_buffer(buffered_bytes + wanted_bytes)
        if (job := lender.lend(LentSocket.receive, memoryview(room)[buffered_bytes:])) is None:
            self.release()
            return None
        self._job = job
        job.add_done_callback(self._count)
        memoryview(room)[:buffered_bytes] = content.read_nowait()
        received_bytes = await asyncio.shield(job)
        if received_bytes == wanted_bytes:
            return room
        self.release()
        return room[: buffered_bytes + received_bytes]

    def _lender(self, buffered_bytes: int) -> Lender | None:
        """Return the socket's lender if a thread can read it, and has enough to do."""
        transport = self._connection.transport
        if transport is None or not self._connection.is_reading or self._content.exception() is not None:
            return None
        lender = lender_of(transport)
        is_worth_it = lender is not None and buffered_bytes + lender.arrived_bytes() >= TAKEN_SIZE_BYTES_MIN
        return lender if is_worth_it else None

    def _count(self, job: "asyncio.Future[int]") -> None:
        """Count what a job has read, also if its request has ended meanwhile."""
        self._job = None
        self._content.total_bytes += job.result()
        if not self._left_bytes:
            self._is_holding = False
            self._end(b"")
        if not self._is_holding:
            self._connection.release_reading()

    def release(self) -> None:
        """Let the transport read, as soon as no thread does."""
        was_holding, self._is_holding = self._is_holding, False
        if was_holding and self._job is None:
            self._connection.release_reading()

    def _end(self, following: bytes) -> Parsed:
        self._content.feed_eof()
        return self._connection.parse_after_body(following)

    def feed_data(self, data: bytes) -> Parsed:
        """Take what the transport has read, in place of the parser."""
        left_bytes = self._left_bytes
        self._content.feed_data(data[:left_bytes])
        return ((), False, b"") if self._left_bytes else self._end(data[left_bytes:])

    def pause_reading(self) -> None:
        """Do nothing, in place of the parser: that stops within its data when the stream is full."""
