"""The client connection, which sends each request down either the fast path or the general path.

This is the first code to see a request's bytes. The fast path answers small, common requests without aiohttp's parser
and objects. The general path is aiohttp. A fast-path handler may still decline a request after it has begun; the
request then falls back to the general path, which continues it (`connections.progress`).

Rule: a request takes the fast path only if every byte before it belongs to a complete request, so that aiohttp's parser
is idle, and if no other request awaits its response. Data that arrives meanwhile is buffered and parsed afterwards, so
responses keep the order of their requests. The body of a fast-path write stays in that buffer until it is handed over,
so that aiohttp can still be given the whole request.
"""

import asyncio
import time
from collections.abc import Callable
from typing import Any

from aiohttp import web
from aiohttp.http import StreamWriter

from dynafs.aiohttp_internals import Parsed
from dynafs.cluster.admission.tickets import Metered
from dynafs.http.connections.progress import Progress
from dynafs.http.fast_path.buffering import BufferingConnection
from dynafs.http.fast_path.header_section import FastHead
from dynafs.http.fast_path.request import FastRequest
from dynafs.http.pipeline.exchange import Answer, Exchange
from dynafs.http.pipeline.request import Frontend

#: Each declined request, such as for a large object, wastes a read. So after several in a row, a growing number of
#: requests with that method skip the fast path, up to this many. A single one says little: a proxy mixes its clients.
SKIP_COUNT_MAX = 16
_HEAD_END = b"\r\n\r\n"

#: A request that suits the fast path, and its handler.
Taken = tuple[FastHead, Answer[FastRequest]]


class DirectConnection(BufferingConnection):
    """A client connection that serves fast-path requests itself, and passes all others to aiohttp."""

    __slots__ = (
        "_direct",
        "_exchange",
        "_fallen_back",
        "_frontend",
        "_idle_since_s",
        "_idle_timer",
        "_is_between_requests",
        "_is_closing",
        "_last_bytes",
        "_next_skip_count",
        "_skip_count",
        "_skipped_method",
        "_take",
    )

    def __init__(
        self,
        server: web.Server,
        exchange: Exchange,
        frontend: Frontend,
        take: Callable[[bytes], Taken | None],
        **options: Any,
    ) -> None:
        """Set up an accepted connection.

        take: given received bytes, returns the fast-path request that they begin, or None.
        options: passed on to `ClientConnection`.
        """
        super().__init__(server, **options)
        self._exchange = exchange
        self._frontend = frontend
        self._take = take
        #: The task that serves the current fast-path request, if there is one.
        self._direct: asyncio.Task[None] | None = None
        #: Of the request that has just fallen back, until aiohttp begins it.
        self._fallen_back: Progress | None = None
        self._is_between_requests = True
        #: The last bytes given to aiohttp. The empty line after the headers can be split between two reads.
        self._last_bytes = b""
        self._is_closing = False
        #: How many more requests with `_skipped_method` skip the fast path.
        self._skip_count = 0
        #: How many will skip it after the next declined request.
        self._next_skip_count = 0
        self._skipped_method = b""
        self._idle_timer: asyncio.TimerHandle | None = None
        self._idle_since_s = 0.0

    def data_received(self, data: bytes) -> None:
        """Buffer the data if a fast-path request is running; otherwise start one, or pass the data to aiohttp."""
        if self._direct is not None:
            self._buffer(data)
            return
        if self._is_between_requests and not (self._is_busy or self._is_cut or self._is_closing or self.is_ending):
            taken = self._take(data)
            # A node that was frozen has to catch up first, and only the general path makes requests wait for that.
            if taken is not None and self.loop.time() < self.waking.ready_until_s:
                if not self._skip_count or not data.startswith(self._skipped_method):
                    if self._header_timer is not None:
                        self._stop_header_timer()
                    self._become_busy()
                    self._direct = self.loop.create_task(Metered(self.ticket, self._respond(*taken, data)))
                    return
                self._skip_count -= 1
        self._parse(data)

    def take_progress(self) -> Progress | None:
        """Return the progress of the request that has just fallen back, if any, and forget it."""
        progress = self._fallen_back
        self._fallen_back = None
        return progress

    def _parse(self, data: bytes) -> None:
        """Pass data to aiohttp's parser, and note whether it ends on a request boundary."""
        if self._idle_timer is not None:
            # aiohttp has a timer of its own, which it starts after its next response.
            self._idle_timer.cancel()
            self._idle_timer = None
        previous_payload = self._payload  # the body stream of the last request that aiohttp has parsed
        previous_size_bytes = previous_payload.total_bytes
        super().data_received(data)
        payload = self._payload
        if not data and payload is previous_payload:  # aiohttp resumes its parser, because a body was read
            self._pass_eof()
            return
        if payload is previous_payload:
            body_end = payload.total_bytes - previous_size_bytes
        else:
            body_end = _head_end(self._last_bytes, data) + payload.total_bytes
        self._last_bytes = data[-len(_HEAD_END) + 1 :]
        # Outside a body, an empty line ends the headers, ends the trailers, or precedes a request.
        ends_with_body = body_end == len(data) and body_end > 0
        self._is_between_requests = payload.is_eof() and (ends_with_body or data.endswith(_HEAD_END))

    def parse_after_body(self, data: bytes) -> Parsed:
        """Restart the parser after a thread has read a body directly from the socket, unseen by `_parse`.

        data: the bytes that followed the body. If there are none, the connection is at a request boundary.
        """
        self._is_between_requests = not data
        return super().parse_after_body(data)

    async def _respond(self, head: FastHead, answer: Answer[FastRequest], data: bytes) -> None:
        """Pass a request through the pipeline, send its response or fall back to aiohttp, and go on to the next one.

        data: the bytes that began the request, which aiohttp needs if the handler declines.
        """
        # aiohttp does not see this request, so its keep-alive timer would eventually close the connection as idle.
        self.keep_alive(val=True)
        progress = Progress(self._exchange.requests.next_id(), self.dates.busy_since_s, time.time())
        request = FastRequest(head, self, self._frontend, progress)
        response = await self._exchange.run(request, answer)
        if request.delivery is not None:  # the handler has sent the response
            if request.delivery.cut:
                return
        elif response is not None:
            is_sent = self.write(request.output) and (not self.writing_paused or await self._drain())
            if not is_sent:
                return
        self._direct = None
        if response is None:
            self._fall_back(progress, data.removesuffix(head.body), head.body)
            return
        self._next_skip_count = 0
        self._become_idle(has_more=bool(self._unparsed))
        if self._is_closing or (self._is_half_closed and not self._unparsed):
            self.force_close()
        else:
            self._watch_idle()
        if self._unparsed or self._is_reading_paused:
            self._resume()

    def _fall_back(self, progress: Progress, head: bytes, body: bytes) -> None:
        """Replay a declined request to aiohttp, with any later data and EOF, and back off from the fast path.

        body: the part that came with the head. It is parsed apart, or a malformed one would leave no request to record.
        """
        if not self.can_fall_back:  # the pipeline has recorded the request
            self.force_close()
            return
        self._skip_count = self._next_skip_count
        self._next_skip_count = min(2 * self._skip_count + 1, SKIP_COUNT_MAX)
        self._skipped_method = head.partition(b" ")[0]
        progress.queued_s = self.ticket.queued_s
        self._fallen_back = progress
        self._unparsed.insert(0, body)
        with self._replaying():
            self._parse(head)
            self._resume()
        self._pass_eof()

    def _pass_eof(self) -> None:
        """Tell aiohttp of an EOF that came during a fast-path request, once it has parsed all that came before."""
        if self._is_half_closed and not self.is_parser_paused:
            self.eof_received()

    async def _drain(self) -> bool:
        """Wait for a slow client; return whether it is still connected."""
        try:
            await StreamWriter(self, self.loop).drain()
        except ConnectionError:
            return False
        return True

    def _resume(self) -> None:
        """Resume reading, and process the data that was buffered during the last fast-path request."""
        data = self._take_buffered()
        if data and self.transport is not None:
            self.data_received(data)

    def _watch_idle(self) -> None:
        """Restart the idle timeout. A running timer is kept, because it reschedules itself when it fires."""
        self._idle_since_s = self.loop.time()
        if self._idle_timer is None:
            self._idle_timer = self.loop.call_later(self._settings.idle_timeout_s, self._check_idle)

    def _check_idle(self) -> None:
        """Close the connection if it has been idle for too long, and otherwise schedule the next check."""
        since_s = self.loop.time() if self._is_busy else self._idle_since_s
        due_s = since_s + self._settings.idle_timeout_s
        if self.loop.time() < due_s:
            self._idle_timer = self.loop.call_at(due_s, self._check_idle)
        elif delay_s := self.timeout_delay_s():  # the client may have sent data while this node was frozen
            self._idle_timer = self.loop.call_later(delay_s, self._check_idle)
        else:
            self.force_close()

    def close(self) -> None:
        """Close the connection once the current request has its response."""
        self._is_closing = True
        if self._direct is None:
            super().close()

    async def shutdown(self, timeout: float | None = 15.0) -> None:  # noqa: ASYNC109  aiohttp's signature
        """Close the connection once the current request has its response; cancel the request after the timeout."""
        await super().shutdown(timeout)
        if self._direct is not None:
            self._direct.cancel()

    @property
    def _has_work(self) -> bool:
        """Whether `shutdown` still has to wait for a request, on either path."""
        return (self._direct is not None and not self._direct.done()) or super()._has_work

    def connection_lost(self, exc: BaseException | None) -> None:
        """Drop the idle timer."""
        if self._idle_timer is not None:
            self._idle_timer.cancel()
        super().connection_lost(exc)


def _head_end(before: bytes, data: bytes) -> int:
    """Return the offset in `data` just past the empty line that ends the first header section.

    before: the last bytes that preceded `data`, in which the terminator may begin.
    """
    seam = before + data[: len(_HEAD_END) - 1]
    start_in_seam = seam.find(_HEAD_END)
    start = data.find(_HEAD_END) if start_in_seam < 0 else start_in_seam - len(before)
    return start + len(_HEAD_END)
