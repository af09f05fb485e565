"""Previews of lifecycle rules, and their waits."""

from aiohttp import web

from dynafs.api.lifecycle import RuleProposal
from dynafs.core.access import Action
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class RuleWaitRoutes:
    """Shows what rules delete and when, and lets them start."""

    def __init__(self, services: Services) -> None:
        self._waits = services.lifecycle.waits

    async def preview(self, call: Call[str, NoQuery, RuleProposal]) -> web.StreamResponse:
        """Show what a change would do."""
        # Counts for chosen prefixes would reveal names.
        listings = (Action.LIST_FILES, Action.LIST_VERSIONS, Action.LIST_UPLOADS)
        allowed = [await call.access.allows(action, call.target, "") for action in listings]
        return json_response(await self._waits.preview(call.target, call.body, may_list=all(allowed)))

    async def show(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Show which rules wait."""
        return json_response(await self._waits.show(call.target))

    async def end(self, call: Call[str, NoQuery, Lifecycle]) -> web.StreamResponse:
        """Let some rules delete now."""
        await self._waits.end(call.target, call.body)
        return json_response(await self._waits.show(call.target))
