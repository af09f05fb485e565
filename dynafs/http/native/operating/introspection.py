"""The settings and the recent log events of any node."""

from datetime import UTC
from typing import Annotated

import msgspec
from aiohttp import web
from msgspec import Meta

from dynafs.api.operating.inspection import EVENTS, EVENTS_MAX, LOG_LEVELS, LogLevel
from dynafs.api.scalars import NodeName, PastTime
from dynafs.api.times import past_ms
from dynafs.core.wire.messages.inspection import ReadLog
from dynafs.errors import RequestInvalid
from dynafs.http.responses import json_response
from dynafs.http.routing.route import Call
from dynafs.services import Services


class NodesQuery(msgspec.Struct, frozen=True):
    """Which nodes are asked."""

    node: Annotated[NodeName, Meta(description="a node or machine; left out: all")] | None = None


class LogsQuery(NodesQuery, frozen=True):
    """Which log events are wanted."""

    level: Annotated[LogLevel, Meta(description="the lowest level")] = "info"
    since: PastTime | None = None
    until: PastTime | None = None
    limit: Annotated[int, Meta(ge=1, le=EVENTS_MAX, description="how many of the newest events")] = EVENTS


class IntrospectionRoutes:
    """Asks nodes about themselves."""

    def __init__(self, services: Services) -> None:
        self._services = services

    async def settings(self, call: Call[None, NodesQuery, None]) -> web.StreamResponse:
        """Return the settings in force and where each came from, without secrets."""
        return json_response(await self._services.settings_survey.ask(call.query.node or ""))

    async def logs(self, call: Call[None, LogsQuery, None]) -> web.StreamResponse:
        """Return the newest of the log events that nodes keep in memory."""
        query = call.query
        now_ms = self._services.clock.wall_ms()
        since_ms = 0 if query.since is None else past_ms(query.since, now_ms, UTC, "since")
        until_ms = None if query.until is None else past_ms(query.until, now_ms, UTC, "until")
        if until_ms is not None and until_ms < since_ms:
            raise RequestInvalid("until", "is before since")
        request = ReadLog(LOG_LEVELS[LOG_LEVELS.index(query.level) :], since_ms, until_ms, query.limit)
        return json_response(await self._services.log_survey.ask(query.node or "", request))
