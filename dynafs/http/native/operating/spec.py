"""All buckets and access keys as one document."""

from aiohttp import web

from dynafs.admin.provisioning.first_format import (
    in_fifth_format,
    in_first_format,
    in_fourth_format,
    in_second_format,
    in_third_format,
)
from dynafs.api.headers import SPEC_FORMAT
from dynafs.api.older_clients import is_older_client
from dynafs.api.spec import Spec, SpecChange
from dynafs.http.native.queries import SpecQuery
from dynafs.http.responses import json_response
from dynafs.http.routing.route import Call, PlainCall
from dynafs.services import Services


class SpecRoutes:
    """Exports and applies specs."""

    def __init__(self, services: Services) -> None:
        self._provisioner = services.provisioner

    async def export(self, call: PlainCall) -> web.StreamResponse:
        """Return the cluster's spec without secrets."""
        return _exported(call, await self._provisioner.export())

    async def export_secrets(self, call: PlainCall) -> web.StreamResponse:
        """Return it with secrets. This is a POST so that it is audited and never cached."""
        return _exported(call, await self._provisioner.export(with_secrets=True))

    async def apply(self, call: Call[None, SpecQuery, Spec]) -> web.StreamResponse:
        """Make the cluster match a spec, or only compare them."""
        done: list[SpecChange] = []
        # The audit log gets the changes instead of the body, which has secrets.
        call.request.details = done
        plan = await self._provisioner.plan(
            call.body, call.caller.key, prune=call.query.prune, context=call.access.context
        )
        if call.query.dry_run:
            changes = [change for step in plan.steps for change in step.changes]
            return json_response(plan.outcome(changes))
        return json_response(await self._provisioner.apply(plan, done))


def _exported(call: PlainCall, spec: Spec) -> web.StreamResponse:
    if SPEC_FORMAT not in call.request.headers:
        spec = in_second_format(spec)
    elif call.request.headers[SPEC_FORMAT] == "3":
        spec = in_third_format(spec)
    elif call.request.headers[SPEC_FORMAT] == "4":
        spec = in_fourth_format(spec)
    elif call.request.headers[SPEC_FORMAT] == "5":
        spec = in_fifth_format(spec)
    return json_response(in_first_format(spec) if is_older_client(call.request.headers) else spec)
