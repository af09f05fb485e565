"""Server-sent events: a client learns that something has changed, and asks for it by the usual requests."""

import asyncio

import msgspec
from aiohttp import web

from dynafs.admin.status.changes import Watcher
from dynafs.api.operating.events import Change
from dynafs.core.access import Action
from dynafs.core.files.name import check_bucket
from dynafs.errors import DynafsError, RequestInvalid
from dynafs.http.access.permit import Permit
from dynafs.http.native.queries import EventsQuery
from dynafs.http.responses import EVENT_STREAM
from dynafs.http.routing.route import Call
from dynafs.services import Services

#: Seconds after which an idle stream sends a comment, so that proxies keep it open and lost clients are noticed.
HEARTBEAT_S = 15.0
#: A stream ends after this time, and the client connects again: its session may have ended.
LASTS_S = 300.0
#: Seconds that a client may take to make room for an event.
WRITE_TIMEOUT_S = 10.0
#: Milliseconds after which a browser connects again.
RETRY_MS = 2000


class EventRoutes:
    """Sends events for as long as their reader stays."""

    def __init__(self, services: Services) -> None:
        self._changes = services.changes

    async def stream(self, call: Call[None, EventsQuery, None]) -> web.StreamResponse:
        """Send an event at the beginning, and after each change of what the query names."""
        query = call.query
        name = query.node
        if query.watch == "files":
            name = check_bucket(query.bucket)
            await call.access.require(Action.READ_BUCKET, name, "")
        elif query.bucket:
            raise RequestInvalid("bucket", "only goes with watch=files")
        else:
            await call.access.require(Action.INSPECT)
        event = b"event: change\ndata: " + msgspec.json.encode(Change(query.watch, name)) + b"\n\n"
        with self._changes.watch(query.watch, name) as watcher:
            fields = {"Content-Type": EVENT_STREAM, "Cache-Control": "no-store", "X-Accel-Buffering": "no"}
            response = web.StreamResponse(headers=fields)
            await response.prepare(call.request.general)
            if call.request.method == "HEAD":
                return response
            try:
                await self._send(response, watcher, event, call.access.permit)
            except TimeoutError:
                raise ConnectionError("the client does not read its events") from None
        return response

    async def _send(self, response: web.StreamResponse, watcher: Watcher, event: bytes, permit: Permit) -> None:
        """Send events until the stream has lasted `LASTS_S`, the client loses its rights, or the node stops.

        Raises TimeoutError if the client does not read.
        """
        loop = asyncio.get_running_loop()
        end_s = loop.time() + LASTS_S
        data = b"retry: %d\n\n" % RETRY_MS
        while True:
            async with asyncio.timeout(WRITE_TIMEOUT_S):
                await response.write(data)
            if loop.time() > end_s or self._changes.is_closed:
                break
            data = event if await watcher.wait(HEARTBEAT_S) and not self._changes.is_closed else b":\n\n"
            try:
                await permit.recheck()
            except DynafsError:
                break  # the client connects again, and learns why
        await response.write_eof()
