"""Clients that read a response, and that may read slowly or not at all."""

import asyncio
import fcntl
import sys
import termios
from collections.abc import AsyncIterator
from typing import Self

from aiohttp import web
from aiohttp.http import StreamWriter

from dynafs.config import HttpSettings
from dynafs.contents.download import Download
from dynafs.errors import DynafsError
from dynafs.files import FileName
from dynafs.http.access.callers import share_of
from dynafs.http.access.permit import recheck
from dynafs.http.connections.pace import Pace
from dynafs.http.errors import status_of
from dynafs.http.failures import note_failure
from dynafs.observe.events import get_logger

log = get_logger()

#: Interval of checks how much a client has read.
LOOK_EVERY_S = 0.5

Data = bytes | bytearray | memoryview


def _unacknowledged_bytes(transport: asyncio.Transport) -> int:
    """Return the size of the kernel's queue (SIOCOUTQ), 0 if it does not tell. The kernel takes more from the transport
    only after the client has read half a MiB, which would make a slow reader look stalled."""
    if (socket := transport.get_extra_info("socket")) is None:
        return 0
    try:
        return int.from_bytes(fcntl.ioctl(socket.fileno(), termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    except (OSError, ValueError):
        return 0


class Outflow(Pace):
    """A client that reads a response. One that reads too slowly is cut off, with one event."""

    __slots__ = ("_connection", "_download", "_fields", "_offered_bytes", "_taken_bytes", "_timer")

    def __init__(
        self, connection: web.RequestHandler, address: str, settings: HttpSettings, name: FileName | None = None
    ) -> None:
        """address: see `Client`. name: what is sent, for the event."""
        super().__init__(address, settings)
        self._connection = connection
        self._fields = {} if name is None else {"bucket": name.bucket, "path": name.path}
        self._offered_bytes = self._taken_bytes = 0
        self._download: Download | None = None
        self._timer: asyncio.TimerHandle | None = None

    @classmethod
    def of(cls, request: web.BaseRequest, settings: HttpSettings, name: FileName | None = None) -> Self:
        """Return the client of a request."""
        return cls(request.protocol, share_of(request), settings, name)

    async def send(
        self,
        request: web.BaseRequest,
        response: web.StreamResponse,
        pieces: AsyncIterator[Data],
        download: Download | None = None,
    ) -> web.StreamResponse:
        """Send a body; return the response even when the connection ended before it was complete. download: where the
        pieces come from."""
        self._download = download
        self._schedule()
        try:
            await response.prepare(request)
            if request.method == "HEAD":
                return response
            async for data in pieces:
                await recheck(request)
                await self._write(response, data)
            await self._end(response)
        except DynafsError as error:
            note_failure(request, status_of(error), error)
            self._abort(error.code)
        except ConnectionError:
            # The client is gone or was cut off: there is no one to respond to, and nothing more to log.
            response.force_close()
        except Exception:
            self._abort("internal_error")
            raise
        finally:
            if self._timer is not None:
                self._timer.cancel()
        return response

    async def drain(self, offered_bytes: int) -> bool:
        """Wait until the client has read most of what was written to its connection; return whether it is still there.
        offered_bytes: how much that was."""
        self._offered_bytes = offered_bytes
        self._schedule()
        self.begin_wait()
        try:
            await StreamWriter(self._connection, asyncio.get_running_loop()).drain()
        except ConnectionError:
            return False
        finally:
            self.end_wait()
            if self._timer is not None:
                self._timer.cancel()
        return not self.is_cut

    async def _write(self, response: web.StreamResponse, data: Data) -> None:
        """Write bytes and wait until the client has read most of them. Raises ConnectionError when it is gone."""
        self._offered_bytes += len(data)
        self.begin_wait()
        try:
            await response.write(data)
        finally:
            self.end_wait()
        self._check()

    async def _end(self, response: web.StreamResponse) -> None:
        """End the response."""
        self.begin_wait()
        try:
            await response.write_eof()
        finally:
            self.end_wait()
        self._check()

    def _check(self) -> None:
        if self.is_cut:
            raise ConnectionResetError("the client was cut off: it read too slowly")

    def _schedule(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(LOOK_EVERY_S, self._look)

    def _look(self) -> None:
        transport = self._connection.transport
        if transport is None or self.is_cut:
            return
        taken_bytes = self._offered_bytes - transport.get_write_buffer_size() - _unacknowledged_bytes(transport)
        if taken_bytes > self._taken_bytes:
            self.move(taken_bytes - self._taken_bytes)
        # It can fall: the kernel's queue may hold an earlier response, and TLS has a buffer that neither number covers.
        self._taken_bytes = taken_bytes
        if self.is_waited_for:
            if self.is_too_slow or self.lag_s() >= self._stall_timeout_s:
                self.cut()
                return
            if self._download is not None:
                self._download.drop_ahead()
        self._schedule()

    def cut(self) -> None:
        """Cut off a client that reads too slowly."""
        if not self.is_cut:
            super().cut()
            self._abort("client_stalled")

    def _abort(self, code: str) -> None:
        """Close the connection in the middle of the body, so that the client does not take it for complete."""
        log.warning("download.aborted", **self._fields, code=code)
        if self._connection.transport is not None:
            self._connection.transport.abort()
