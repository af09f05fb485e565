"""Confirming the date of clocks that have gone back."""

from aiohttp import web

from dynafs.api.operating.clocks import TodaysDate
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class ClockRoutes:
    """Passes an operator's word on the date to all nodes."""

    def __init__(self, services: Services) -> None:
        self._dates = services.dates

    async def confirm(self, call: Call[None, NoQuery, TodaysDate]) -> web.StreamResponse:
        """Believe the clocks that have gone back."""
        return json_response(await self._dates.confirm(call.body.date))
