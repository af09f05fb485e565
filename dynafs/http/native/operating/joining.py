"""Join tokens for new nodes."""

from aiohttp import web

from dynafs.api.operating.join_tokens import NewJoinToken
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class JoinRoutes:
    """Issues join tokens."""

    def __init__(self, services: Services) -> None:
        self._tokens = services.join_tokens

    async def issue(self, call: Call[None, NoQuery, NewJoinToken]) -> web.StreamResponse:
        """Return a new join token."""
        return json_response(await self._tokens.issue(call.body.lasts_s, call.body.replaces or ""), 201)
