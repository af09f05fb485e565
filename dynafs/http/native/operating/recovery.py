"""Recovering the ring after too many members are permanently gone, or after it has split."""

from aiohttp import web

from dynafs.api.operating.ring_recovery import ChosenRing, RecoveryCommit, RecoveryNodes, RingChoice
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class RecoveryRoutes:
    """Plans and starts a recovery."""

    def __init__(self, services: Services) -> None:
        self._recovery = services.recovery
        self._cluster = services.cluster
        self._consensus = services.consensus

    async def plan(self, call: Call[None, NoQuery, RecoveryNodes]) -> web.StreamResponse:
        """Return what a recovery would do and may lose; change nothing."""
        return json_response(await self._recovery.plan(call.body.nodes))

    async def commit(self, call: Call[None, NoQuery, RecoveryCommit]) -> web.StreamResponse:
        """Expel the lost members and start to copy the survivors' data; return the plan."""
        return json_response(await self._recovery.commit(call.body.nodes, call.body.hash))

    async def choose(self, call: Call[None, NoQuery, RingChoice]) -> web.StreamResponse:
        """End a split of the ring with the placement of one side; return the ring."""
        await self._consensus.choose(call.body.node, self._cluster.others)
        view = self._cluster.view
        return json_response(ChosenRing(self._cluster.me, view.version, list(view.nodes)))
