"""Listing and closing what requests without a key may do."""

from aiohttp import web
from msgspec.structs import replace

from dynafs.api.public import PublicEntries
from dynafs.core.access import Action, Right
from dynafs.errors.names import in_order
from dynafs.http.native.queries import ClosingQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery
from dynafs.http.routing.route import Call
from dynafs.objects.gateway.public import PublicGateway
from dynafs.services import Services


class PublicRoutes:
    """The target of a call is a bucket, or None for all."""

    def __init__(self, services: Services) -> None:
        self._public = PublicGateway(services.access_keys, services.bucket_settings, services.gateway, services.clock)
        self._cluster = services.cluster
        self._needs_key = bool(services.settings.http.token)

    async def show(self, call: Call[str | None, NoQuery, None]) -> web.StreamResponse:
        """List what is public."""
        return json_response(PublicEntries(await self._public.entries(call.target or ""), self._needs_key))

    async def close(self, call: Call[str | None, ClosingQuery, None]) -> web.StreamResponse:
        """End public access, or only show what that would change."""
        bucket = call.target or ""
        cluster = self._cluster
        # As with policies themselves, no Deny stops an operator.
        if not call.caller.key.allows(Right.OPERATE):
            await call.access.require(Action.PUT_BUCKET_ACL, bucket)
        closure = await self._public.close(bucket, dry_run=call.query.dry_run)
        call.request.details = call.query if call.query.dry_run else closure
        down = in_order(node for node in cluster.others if not cluster.is_up(node))
        return json_response(replace(closure, needs_key=self._needs_key, nodes_down=down))
