"""Machines: orders for all their nodes at once."""

from aiohttp import web

from dynafs.api.operating.nodes import MachineAction
from dynafs.core.wire.messages.operations import RestartNode, SetDraining
from dynafs.http.native.queries import DrainQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class MachineRoutes:
    """Carries out orders to any machine."""

    def __init__(self, services: Services) -> None:
        self._maintenance = services.maintenance
        self._late_writes = services.late_writes

    async def drain(self, call: Call[str, DrainQuery, None]) -> web.StreamResponse:
        """Take a machine out of service."""
        nodes = await self._maintenance.drain_machine(call.target, for_restart=call.query.for_restart)
        return json_response(MachineAction(call.target, "drain", nodes), 202)

    async def resume(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Put a machine back into service."""
        await self._late_writes.check_order()
        nodes = await self._maintenance.order_machine(call.target, SetDraining(is_on=False))
        return json_response(MachineAction(call.target, "resume", nodes), 202)

    async def restart(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Restart the nodes of a machine."""
        nodes = await self._maintenance.order_machine(call.target, RestartNode())
        return json_response(MachineAction(call.target, "restart", nodes), 202)
