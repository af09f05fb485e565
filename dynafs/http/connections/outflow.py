"""Clients that read a response, and that may read slowly or not at all."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from typing import Self, TypeVar

from aiohttp import web
from aiohttp.http import StreamWriter

from dynafs.config import HttpSettings
from dynafs.contents.download import Download
from dynafs.errors import DynafsError
from dynafs.errors.tracebacks import drop_tracebacks
from dynafs.files import FileName
from dynafs.http.access.callers import share_of
from dynafs.http.access.permit import recheck
from dynafs.http.access.proxies import client_address
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.outlet import Data, Sent, send_data, send_ranges
from dynafs.http.connections.pace import LOOK_EVERY_S, Pace
from dynafs.http.errors import status_of
from dynafs.http.failures import note_failure
from dynafs.http.fields import Headers
from dynafs.http.recording.record import CLIENT_LEFT, Delivery
from dynafs.http.request import ClientRequest
from dynafs.observe.events import get_logger
from dynafs.ports import CachedRange
from dynafs.system import CYCLE_BACKSTOP
from dynafs.threads.pool import HANDED_SIZE_BYTES_MIN
from dynafs.threads.sockets import lender_of, reset, unacknowledged_bytes

T = TypeVar("T")

log = get_logger()


class Outflow(Pace):
    """A client that reads a response. One that reads too slowly is cut off, with one event."""

    __slots__ = ("_client", "_code", "_connection", "_download", "_fields", "_offered_bytes", "_taken_bytes", "_timer")

    def __init__(
        self,
        connection: ClientConnection,
        address: str,
        settings: HttpSettings,
        headers: Headers,
        name: FileName | None,
    ) -> None:
        """address: see `Client`. headers, name: of the request and of what is sent, for the event."""
        super().__init__(address, settings)
        self._connection = connection
        self.excuse_pauses(connection.waking)
        self._client = partial(client_address, settings, connection.address, headers)
        #: why the node has cut the response off
        self._code = ""
        self._fields = {} if name is None else {"bucket": name.bucket, "path": name.path}
        self._offered_bytes = self._taken_bytes = 0
        self._download: Download | None = None
        self._timer: asyncio.TimerHandle | None = None

    @classmethod
    def of(cls, request: web.BaseRequest, settings: HttpSettings, name: FileName | None = None) -> Self:
        """Return the client of a request."""
        assert isinstance(request, ClientRequest)
        return cls(request.client, share_of(request), settings, request.headers, name)

    async def send(
        self,
        request: web.BaseRequest,
        response: web.StreamResponse,
        pieces: AsyncIterator[Data],
        download: Download | None = None,
    ) -> web.StreamResponse:
        """Send a body; return the response even when the connection ended before it was complete. download: where the
        pieces come from."""
        assert isinstance(request, ClientRequest)
        self._download, has_ended = download, request.method == "HEAD"
        self._schedule()
        try:
            await response.prepare(request)
            if request.method == "HEAD":
                return response
            async for data in pieces:
                await self._connection.ticket.next_turn()
                await recheck(request)
                if len(data) >= HANDED_SIZE_BYTES_MIN and response.content_length is not None and self.has_outlet:
                    await self._send_large(request, response, data)
                else:
                    await self._write(response, data)
                del data  # its reservation now covers other bytes
            await self._end(response)
            has_ended = not self._has_lost_data
        except DynafsError as error:
            note_failure(request, status_of(error), error)
            self._abort(error.code)
            self._free(error)
        except ConnectionError as error:
            # The client is gone or was cut off: there is no one to respond to, and nothing more to log.
            response.force_close()
            self._free(error)
        except Exception:
            self._abort("internal_error")
            raise
        finally:
            request.delivery = self._delivery(response, has_ended=has_ended)
            self._download = None  # it refers to its client
            if self._timer is not None:
                self._timer.cancel()
        return response

    @property
    def _has_lost_data(self) -> bool:
        return self._connection.transport is None and self._connection.unsent_bytes > 0

    def _delivery(self, response: web.StreamResponse, *, has_ended: bool) -> Delivery:
        if has_ended:
            return Delivery(response.status, self._offered_bytes)
        sent_bytes, code = self.shortfall()
        # A client can have the last byte and leave before the thread that sent it has reported back.
        return Delivery(response.status, sent_bytes, self._code if sent_bytes == response.content_length else code)

    def shortfall(self) -> tuple[int, str]:
        """Return how many bytes of a body that broke off are known to have been sent, and the code of why it did."""
        return max(self._offered_bytes - self._connection.unsent_bytes, self._taken_bytes, 0), self._code or CLIENT_LEFT

    def _free(self, error: Exception) -> None:
        """Free what a failed download held."""
        drop_tracebacks(error)
        CYCLE_BACKSTOP.add_failure(self._offered_bytes)

    @property
    def has_outlet(self) -> bool:
        """Whether threads can send to the client."""
        transport = self._connection.transport
        return transport is not None and lender_of(transport) is not None

    async def send_cached(self, request: web.BaseRequest, ranges: Sequence[CachedRange]) -> int:
        """A `SendCached`, for use within `send`, in a response of known length. Raises like `recheck`, and
        ConnectionError when the client is gone."""
        await self._connection.ticket.next_turn()
        await recheck(request)
        return await self._send_in_thread(request, send_ranges, ranges)

    async def _send_large(self, request: web.BaseRequest, response: web.StreamResponse, data: Data) -> None:
        if not await self._send_in_thread(request, send_data, data):
            await self._write(response, data)

    async def _send_in_thread(
        self, request: web.BaseRequest, begin: "Callable[[asyncio.Transport, T], asyncio.Future[Sent] | None]", what: T
    ) -> int:
        """Send through the outlet, behind all that was written; return how many bytes that has taken care of."""
        transport = await self._flush()
        if (job := begin(transport, what)) is None:
            return 0
        sent_bytes, rest = await job
        size_bytes = sent_bytes + len(rest)
        self._offered_bytes += sent_bytes
        request.writer.output_size += size_bytes
        # With TLS, a job that the client kept waiting leaves ciphertext in the transport. Once that is gone, a thread
        # can go on, and the rest is neither encrypted by the event loop nor held twice.
        while len(rest) >= HANDED_SIZE_BYTES_MIN and transport.get_write_buffer_size():
            if (job := send_data(await self._flush(), rest)) is None:
                break
            sent_bytes, rest = await job
            self._offered_bytes += sent_bytes
        if rest:
            self._open_transport().write(rest)
            self._open_transport()  # if the client left while the thread sent, the write has only closed it
            self._offered_bytes += len(rest)
        if rest or transport.get_write_buffer_size():
            await self._flush()
        return size_bytes

    async def _flush(self) -> asyncio.Transport:
        """Wait until the transport has sent all that it was given. Raises ConnectionError when the client is gone."""
        transport = self._open_transport()
        if transport.get_write_buffer_size():
            low, high = transport.get_write_buffer_limits()
            transport.set_write_buffer_limits(high=0)
            self.begin_wait()
            try:
                await StreamWriter(self._connection, asyncio.get_running_loop()).drain()
            finally:
                self.end_wait()
            self._open_transport().set_write_buffer_limits(high, low)
        return transport

    def _open_transport(self) -> asyncio.Transport:
        self._check()
        transport = self._connection.transport
        if transport is None or transport.is_closing():
            raise ConnectionResetError("the client closed the connection")
        return transport

    async def drain(self, offered_bytes: int) -> bool:
        """Wait until the client has read most of what was written to its connection; return whether it is still there.
        offered_bytes: how much that was."""
        self._offered_bytes = offered_bytes
        self._schedule()
        self.begin_wait()
        try:
            await StreamWriter(self._connection, asyncio.get_running_loop()).drain()
        except ConnectionError as error:
            self._free(error)
            return False
        finally:
            self.end_wait()
            if self._timer is not None:
                self._timer.cancel()
        return not (self.is_cut or self._has_lost_data)

    async def _write(self, response: web.StreamResponse, data: Data) -> None:
        """Write bytes and wait until the client has read most of them. Raises ConnectionError when it is gone."""
        self._open_transport()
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
        taken_bytes = self._offered_bytes - transport.get_write_buffer_size() - unacknowledged_bytes(transport)
        if taken_bytes > self._taken_bytes:
            self.move(taken_bytes - self._taken_bytes)
        # It can fall: the kernel's queue may hold an earlier response.
        self._taken_bytes = taken_bytes
        if self.is_waited_for:
            self._connection.wait_for(self)
            if self.is_too_slow or self.has_stalled:
                self.cut()
                return
            if self._download is not None:
                self._download.drop_ahead()
        self._schedule()

    def cut(self) -> None:
        """Cut off a client that reads too slowly."""
        if not self.is_cut:
            super().cut()
            if self._connection.transport is not None:
                reset(self._connection.transport)
            self._abort("client_stalled")

    def _abort(self, code: str) -> None:
        """Close the connection in the middle of the body, so that the client does not take it for complete."""
        self._code = code
        log.warning("download.aborted", **self._fields, code=code, address=self._client())
        if self._connection.transport is not None:
            self._connection.transport.abort()
