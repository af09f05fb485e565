"""What a fast-path request needs of its connection: the bytes that have followed its head, and a way to write."""

import asyncio
from collections.abc import Sequence
from typing import Any

from aiohttp import web

from dynafs.cluster.admission.chunk_buffer import PIECE_SIZE_BYTES_MIN
from dynafs.errors import BodyIncomplete
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.outlet import Data


class BufferingConnection(ClientConnection):
    """A connection that can keep data from aiohttp's parser. `DirectConnection` decides when."""

    __slots__ = ("_arrival", "_is_reading_paused", "_unparsed", "_unparsed_bytes", "_wanted_bytes")

    def __init__(self, server: web.Server, **options: Any) -> None:
        super().__init__(server, **options)
        #: The bytes received since the fast-path request began: the rest of its body, or pipelined requests.
        self._unparsed: list[bytes] = []
        self._unparsed_bytes = 0
        #: How many bytes of `_unparsed` the handler has asked for. Reading pauses beyond that.
        self._wanted_bytes = 0
        #: Wakes the handler when those bytes have arrived.
        self._arrival: asyncio.Future[None] | None = None
        self._is_reading_paused = False

    def _buffer(self, data: bytes) -> None:
        """Keep data that has followed a fast-path request. Many tiny pieces would take far more than their bytes."""
        self._unparsed_bytes += len(data)
        if self._unparsed and len(self._unparsed[-1]) < PIECE_SIZE_BYTES_MIN:
            self._unparsed[-1] += data
        else:
            self._unparsed.append(data)
        if self._unparsed_bytes < self._wanted_bytes:
            self.dates.note_sending()
        elif self._arrival is not None and not self._arrival.done():
            self._arrival.set_result(None)
        if self._unparsed_bytes > self._wanted_bytes and self.transport is not None:
            self._is_reading_paused = True
            self.transport.pause_reading()

    @property
    def following_bytes(self) -> int:
        """How much has followed the data that began the current fast-path request, also if the client has left."""
        return self._unparsed_bytes

    async def following(self, size_bytes: int) -> Sequence[bytes]:
        """Wait until at least `size_bytes` have followed the data that began the current fast-path request.

        Returns all that has followed, without consuming it. The caller must set a timeout.
        Raises BodyIncomplete if the connection is lost.
        """
        self._wanted_bytes = size_bytes
        while self.transport is not None:
            if self._unparsed_bytes >= size_bytes:
                return self._unparsed
            self._read_on()
            self._arrival = self.loop.create_future()
            await self._arrival
        raise BodyIncomplete("the client closed the connection")

    def end_body(self, size_bytes: int) -> None:
        """Drop the first `size_bytes` of the buffer: the body of a request that can no longer fall back."""
        rest = b"".join(self._unparsed)[size_bytes:] if self._unparsed_bytes > size_bytes else b""
        self._unparsed = [rest] if rest else []
        self._unparsed_bytes = len(rest)
        self._wanted_bytes = 0

    def write(self, *parts: Data) -> bool:
        """Write to the transport without waiting; return False if the connection is closed or closing."""
        if self.transport is None or self.transport.is_closing():
            return False
        self.transport.writelines(parts)
        return True

    def _take_buffered(self) -> bytes:
        """Empty the buffer, resume reading, and return what was buffered."""
        data = b"".join(self._unparsed)
        self._unparsed = []
        self._unparsed_bytes = 0
        self._wanted_bytes = 0
        self._read_on()
        return data

    def _read_on(self) -> None:
        """Read from the socket again, if `_buffer` has paused that."""
        if self._is_reading_paused and self.transport is not None:
            self._is_reading_paused = False
            self.transport.resume_reading()

    def connection_lost(self, exc: BaseException | None) -> None:
        """Drop the buffer, and wake a handler that waits for it."""
        self._unparsed = []
        if self._arrival is not None and not self._arrival.done():
            self._arrival.set_result(None)
        super().connection_lost(exc)
