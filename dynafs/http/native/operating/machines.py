"""Machines: orders for all their nodes at once."""

from aiohttp import web

from dynafs.api.operating.nodes import MachineAction
from dynafs.http.native.queries import DrainQuery, RestartQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class MachineRoutes:
    """Carries out orders to any machine."""

    def __init__(self, services: Services) -> None:
        self._maintenance = services.maintenance
        self._late_writes = services.late_writes
        self._checks = services.restart_checks

    async def drain(self, call: Call[str, DrainQuery, None]) -> web.StreamResponse:
        """Take a machine out of service."""
        nodes = await self._maintenance.drain_machine(call.target, for_restart=call.query.for_restart)
        return json_response(MachineAction(call.target, "drain", nodes), 202)

    async def resume(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Put a machine back into service."""
        await self._late_writes.check_order()
        nodes = await self._maintenance.resume_machine(call.target)
        return json_response(MachineAction(call.target, "resume", nodes), 202)

    async def restart(self, call: Call[str, RestartQuery, None]) -> web.StreamResponse:
        """Restart the nodes of a machine."""
        nodes = self._maintenance.running_on(call.target)
        await self._maintenance.restart(call.target, nodes, is_forced=call.query.force)
        return json_response(MachineAction(call.target, "restart", nodes), 202)

    async def check(self, call: Call[str, NoQuery, None]) -> web.StreamResponse:
        """Return whether a machine would come back from a restart, and whether the others can serve without it."""
        return json_response(await self._checks.ask(call.target, self._maintenance.running_on(call.target)))
