"""Which nodes the cluster trusts: expelling a node, and accepting a node's new key."""

from aiohttp import web

from dynafs.api.operating.ring_changes import ExpelledNode, TrustedNode
from dynafs.api.operating.ring_keys import RingKeys
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.services import Services


class TrustRoutes:
    """Changes which keys the ring accepts."""

    def __init__(self, services: Services) -> None:
        self._trust = services.trust
        self._cluster = services.cluster

    async def expel(self, call: Call[None, NoQuery, ExpelledNode]) -> web.StreamResponse:
        """Refuse a node from now on; return the keys that are left."""
        await self._trust.expel(call.body.node)
        return self._keys()

    async def trust(self, call: Call[None, NoQuery, TrustedNode]) -> web.StreamResponse:
        """Accept the key that a node presents; return all keys."""
        await self._trust.trust(call.body.node, call.body.fingerprint)
        return self._keys()

    def _keys(self) -> web.StreamResponse:
        return json_response(
            RingKeys(self._cluster.me, self._cluster.view.version, self._trust.fingerprints, self._trust.provisional)
        )
