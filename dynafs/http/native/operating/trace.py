"""The stream of the requests that all nodes serve."""

from aiohttp import web

from dynafs.admin.tracing.trace import RequestTrace
from dynafs.api.operating.trace_updates import TraceQuery, TraceUpdate
from dynafs.http.access.permit import RECHECK_S
from dynafs.http.routing.route import Call
from dynafs.http.shared.streams import SERVER_SENT, News, server_sent, stream
from dynafs.services import Services


class TraceRoutes:
    """Streams traces."""

    def __init__(self, services: Services) -> None:
        self._traces = services.traces

    async def follow(self, call: Call[None, TraceQuery, None]) -> web.StreamResponse:
        """Send a trace's updates as server-sent events."""

        async def news_of(trace: RequestTrace) -> News:
            update = await trace.take(RECHECK_S)
            await call.access.permit.recheck()
            return News() if update == TraceUpdate() else News(server_sent(update), update.is_last)

        return await stream(call.request.general, self._traces.listen(call.query), news_of, SERVER_SENT)
