"""Client connections that respond to fast-path requests for files in one piece themselves, and leave all other requests
to aiohttp.

Rule: a request is taken here only when every byte before it belongs to a complete request, so that aiohttp's parser has
nothing under way, and when no other request waits for its response. Data that arrives meanwhile is parsed afterwards:
responses keep the order of their requests. The body of a fast-path write may be among it, and stays there until the
write has its response, so that aiohttp can still be given the whole request.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from aiohttp import web
from aiohttp.http import StreamWriter

from dynafs.admission.tickets import Metered
from dynafs.aiohttp_internals import Parsed
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.outlet import Data
from dynafs.http.fast_path.whole_files import ChunkResponse, WholeResponse
from dynafs.http.request import CONTINUE
from dynafs.observe import metrics

#: After fast-path requests in a row had to go the general way, such as for large files, ever more of their method are
#: left to aiohttp, up to this many: each try costs a read. A single one says little, since a proxy mixes its clients.
LEFT_COUNT_MAX = 16
_HEAD_END = b"\r\n\r\n"

#: Responds to a fast-path request on its connection; returns None when the request has to go the general way.
Respond = Callable[["DirectConnection"], Awaitable[WholeResponse | None]]


class DirectConnection(ClientConnection):
    """One accepted connection."""

    __slots__ = (
        "_arrival",
        "_body_size_bytes",
        "_direct",
        "_has_invited",
        "_idle_since_s",
        "_idle_timer",
        "_is_between_requests",
        "_is_closing",
        "_is_reading_paused",
        "_last_bytes",
        "_left_count",
        "_left_method",
        "_next_left_count",
        "_take",
        "_unparsed",
        "_wanted_bytes",
    )

    def __init__(self, server: web.Server, take: Callable[[bytes], Respond | None], **options: Any) -> None:
        """take: returns what responds to the fast-path request that some bytes are, None when they are anything else.
        options: of `ClientConnection`."""
        super().__init__(server, **options)
        self._take = take
        #: responds to the fast-path request under way
        self._direct: asyncio.Task[None] | None = None
        #: what arrived since it began
        self._unparsed = b""
        #: how much of that it waits for, what wakes it then, and how much is known to be its body
        self._wanted_bytes = 0
        self._arrival: asyncio.Future[None] | None = None
        self._body_size_bytes = 0
        self._has_invited = False
        self._is_between_requests = True
        #: of what was parsed last: the end of a head can come in two pieces
        self._last_bytes = b""
        self._is_closing = False
        self._is_reading_paused = False
        self._left_count = self._next_left_count = 0
        self._left_method = b""
        self._idle_timer: asyncio.TimerHandle | None = None
        self._idle_since_s = 0.0

    def data_received(self, data: bytes) -> None:
        """Begin a fast-path request, or let aiohttp parse."""
        if self._direct is not None:
            self._unparsed += data
            if len(self._unparsed) >= self._wanted_bytes and self._arrival is not None and not self._arrival.done():
                self._arrival.set_result(None)
            if len(self._unparsed) > self._wanted_bytes and self.transport is not None:
                self._is_reading_paused = True
                self.transport.pause_reading()
            return
        if self._is_between_requests and not (self._is_busy or self._is_cut or self._is_closing or self.is_ending):
            respond = self._take(data)
            # After a pause of the node, requests wait on the general path.
            if respond is not None and self.loop.time() < self.waking.ready_until_s:
                if not self._left_count or not data.startswith(self._left_method):
                    self._stop_header_timer()
                    self._become_busy()
                    self._direct = self.loop.create_task(Metered(self.ticket, self._respond(respond, data)))
                    return
                self._left_count -= 1
        self._parse(data)

    def invite_body(self) -> None:
        """Send 100 Continue for the fast-path request under way."""
        self._has_invited = self._write(CONTINUE)

    def take_invitation(self) -> bool:
        """Return whether the request that aiohttp begins now has had its 100 Continue already."""
        has_invited, self._has_invited = self._has_invited, False
        return has_invited

    async def following(self, size_bytes: int) -> bytes:
        """Return what has arrived since the fast-path request under way began, once that has at least this size. The
        caller limits the wait."""
        self._wanted_bytes = size_bytes
        while len(self._unparsed) < size_bytes:
            self._read_on()
            self._arrival = self.loop.create_future()
            await self._arrival
        return self._unparsed

    def end_body(self, size_bytes: int) -> None:
        """Note that so much of `following` is a part of the fast-path request, unless that is left to aiohttp."""
        self._body_size_bytes = size_bytes

    def _parse(self, data: bytes) -> None:
        """Let aiohttp parse data, and find out whether it ends where a request ends."""
        if self._idle_timer is not None:
            # aiohttp has a timer of its own, which it starts after its next response.
            self._idle_timer.cancel()
            self._idle_timer = None
        known, known_size_bytes = self._payload, self._payload.total_bytes
        super().data_received(data)
        payload = self._payload
        if not data and payload is known:
            return  # aiohttp asks its parser for more when a body was read
        if payload is known:
            body_end = payload.total_bytes - known_size_bytes
        else:
            body_end = _head_end(self._last_bytes, data) + payload.total_bytes
        self._last_bytes = data[-len(_HEAD_END) + 1 :]
        # An empty line that is not in a body ends a head, the trailers of a body, or precedes a request.
        self._is_between_requests = payload.is_eof() and (body_end == len(data) > 0 or data.endswith(_HEAD_END))

    def parse_after_body(self, data: bytes) -> Parsed:
        """Note that a body has ended, which `_parse` does not see when a thread has read its end."""
        self._is_between_requests = not data
        return super().parse_after_body(data)

    async def _respond(self, respond: Respond, data: bytes) -> None:
        """Send the response to a fast-path request, or let aiohttp parse it."""
        # aiohttp takes the connection for idle from here on: without this it would be closed in the end.
        self.keep_alive(val=True)
        response = await respond(self)
        if response is not None:
            metrics.http.fast_path_count += 1
            if not await self._send(response):
                return
        self._direct = None
        self._become_idle()
        body_size_bytes = self._body_size_bytes
        self._body_size_bytes = self._wanted_bytes = 0
        if response is None:
            self._leave(data)
            return
        self._has_invited, self._next_left_count = False, 0
        self._unparsed = self._unparsed[body_size_bytes:]
        if self._is_closing or (self._is_half_closed and not self._unparsed):
            self.force_close()
        else:
            self._watch_idle()
        if self._unparsed or self._is_reading_paused:
            self._resume()

    def _leave(self, data: bytes) -> None:
        """Let aiohttp parse a fast-path request and what arrived since, and tell it if the client has ended its
        side."""
        self._left_count = self._next_left_count
        self._next_left_count = min(2 * self._left_count + 1, LEFT_COUNT_MAX)
        self._left_method = data.partition(b" ")[0]
        self._parse(data)
        self._resume()
        if self._is_half_closed:
            self.eof_received()

    async def _send(self, response: WholeResponse) -> bool:
        """Send a response, and wait while the client takes too little; return whether the client is still there."""
        if isinstance(response, ChunkResponse):
            chunk, record, is_sent = response.chunk, response.record, False
            try:
                with chunk.reservation:
                    if chunk.fits:
                        is_sent = self._write(response.data, *chunk.parts) and (
                            not self.writing_paused or await chunk.client.finish(record.sent_bytes, chunk.client.flush)
                        )
                    else:
                        is_sent = self._write(response.data) and await chunk.feed(self.ticket.next_turn)
            finally:
                if not is_sent:
                    record.sent_bytes, record.cut = chunk.client.shortfall()
                response.requests.add(record)
            return is_sent
        if not self._write(response.data):
            return False
        if self.writing_paused:
            try:
                await StreamWriter(self, self.loop).drain()
            except ConnectionError:
                return False
        return True

    def _write(self, *parts: Data) -> bool:
        """Write to the client; return whether it is still there."""
        if self.transport is None or self.transport.is_closing():
            return False
        self.transport.writelines(parts)
        return True

    def _resume(self) -> None:
        """Go on with what arrived since the last fast-path request began."""
        data, self._unparsed = self._unparsed, b""
        self._read_on()
        if data and self.transport is not None:
            self.data_received(data)

    def _read_on(self) -> None:
        if self._is_reading_paused and self.transport is not None:
            self._is_reading_paused = False
            self.transport.resume_reading()

    def _watch_idle(self) -> None:
        self._idle_since_s = self.loop.time()
        if self._idle_timer is None:
            self._idle_timer = self.loop.call_later(self._settings.idle_timeout_s, self._check_idle)

    def _check_idle(self) -> None:
        """Close the connection when its last response was sent too long ago."""
        since_s = self.loop.time() if self._is_busy else self._idle_since_s
        due_s = since_s + self._settings.idle_timeout_s
        if self.loop.time() < due_s:
            self._idle_timer = self.loop.call_at(due_s, self._check_idle)
        elif delay_s := self.timeout_delay_s():
            self._idle_timer = self.loop.call_later(delay_s, self._check_idle)
        else:
            self.force_close()

    def close(self) -> None:
        """Close the connection after the response to the request under way."""
        self._is_closing = True
        if self._direct is None:
            super().close()

    async def shutdown(self, timeout: float | None = 15.0) -> None:  # noqa: ASYNC109  aiohttp's signature
        """Close the connection after the response to the request under way, or after the timeout."""
        await super().shutdown(timeout)
        if self._direct is not None:
            self._direct.cancel()

    @property
    def _has_work(self) -> bool:
        return (self._direct is not None and not self._direct.done()) or super()._has_work

    def connection_lost(self, exc: BaseException | None) -> None:
        """Give up the connection's place."""
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        self._unparsed = b""
        super().connection_lost(exc)


def _head_end(before: bytes, data: bytes) -> int:
    """Return where the first head ends in some data. before: the last bytes of what came before."""
    begun = (before + data[: len(_HEAD_END) - 1]).find(_HEAD_END)
    return (data.find(_HEAD_END) if begun < 0 else begun - len(before)) + len(_HEAD_END)
