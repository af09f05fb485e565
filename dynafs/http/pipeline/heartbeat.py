"""Heartbeats: bytes that keep a client from timing out while its write waits for memory, peers or a holder.

By default they are interim responses, which leave the status and the headers of the final one open. They say 100, as
Python's http.client would take a 102 for the final response. S3 has its own way for some operations: an early 200.
"""

import asyncio
from contextlib import suppress

from aiohttp import HttpVersion11, web

from dynafs.cluster.admission.delay import on_delay
from dynafs.http.pipeline.ready import ReadyResponse
from dynafs.http.pipeline.request import EarlyResponse, Request

#: Between spaces in a body.
SPACE_INTERVAL_S = 2.0
#: Just below the usual read timeouts. Some clients accept only a few interim responses, so they are this far apart.
SILENCE_S_MAX = 25.0
_INTERIM = b"HTTP/1.1 100 Continue\r\nX-Accel-Buffering: no\r\n\r\n"


class Heartbeat:
    """The heartbeat for the request of the current task. It starts only if the request is delayed."""

    def __init__(self, request: Request) -> None:
        self._token = on_delay.set(self._start)
        self._request = request
        self._task: asyncio.Task[None] | None = None
        self._begun: tuple[web.StreamResponse, bytes] | None = None
        self._is_stopped = False

    def _start(self) -> None:
        # Tasks that the request has started keep its context, and may outlive it.
        if self._task is None and not self._is_stopped:
            self._task = asyncio.create_task(self._beat())

    async def _beat(self) -> None:
        choose = self._request.choose_early
        early = None if choose is None else await choose()
        with suppress(ConnectionError):
            await (self._send_interims() if early is None else self._send_spaces(early))

    async def _send_interims(self) -> None:
        request = self._request
        while request.version >= HttpVersion11:
            await asyncio.sleep(SILENCE_S_MAX)
            if request.awaits_response and request.client.transport is not None:
                # nginx takes an interim response for the final one, and passes on all that follows until the end.
                request.progress.is_last = True
                request.client.transport.write(_INTERIM)

    async def _send_spaces(self, early: EarlyResponse) -> None:
        await asyncio.sleep(SILENCE_S_MAX if early.is_last_resort else SPACE_INTERVAL_S)
        response = web.StreamResponse(headers={**early.fields, **self._request.early_fields, "X-Accel-Buffering": "no"})
        self._begun = response, early.prolog
        await response.prepare(self._request.general)
        await response.write(early.prolog)
        while True:
            await asyncio.sleep(SPACE_INTERVAL_S)
            await response.write(b" ")

    def stop(self) -> None:
        """Send no more heartbeats."""
        self._is_stopped = True
        on_delay.reset(self._token)
        self._request.choose_early = None  # a cycle would leave each request to the garbage collector
        if self._task is not None:
            self._task.cancel()

    async def finish(self, response: web.StreamResponse) -> web.StreamResponse:
        """Return the response to send: this one, or the early one with this one's body. Raises ConnectionError."""
        if self._request.progress.is_last:
            response.force_close()
        if self._begun is None:
            return response
        begun, prolog = self._begun
        assert isinstance(response, ReadyResponse | web.Response)
        assert isinstance(response.body, bytes)
        await begun.write(response.body.removeprefix(prolog))
        return begun
