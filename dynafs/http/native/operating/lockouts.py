"""The header with which a request refuses to take `operate` from its own sender. See `catalog.lockouts`."""

from dataclasses import replace
from functools import wraps
from typing import Any

from aiohttp import web

from dynafs.api.headers import KEEP_OPERATE
from dynafs.errors import RequestInvalid
from dynafs.http.routing.route import AnyRoute, Call, HeaderField, Resource
from dynafs.objects.catalog.lockouts import keeping_operate

_FIELD = HeaderField(KEEP_OPERATE, "409 if the change would take `operate` from the caller", {"enum": ["true"]})


def guarded(resource: Resource[Any]) -> Resource[Any]:
    """Return a resource whose changes of a key, a group or a named policy take that header."""
    return replace(resource, routes=tuple(map(_guarded, resource.routes)))


def _guarded(route: AnyRoute) -> AnyRoute:
    if route.method == "GET" or not any(name in route.path for name in ("{key}", "{group}", "{policy}")):
        return route

    @wraps(route.handler)
    async def handler(owner: object, call: Call[Any, Any, Any]) -> web.StreamResponse:
        if (value := call.request.headers.get(KEEP_OPERATE)) is None:
            return await route.handler(owner, call)
        if value != "true":
            raise RequestInvalid(KEEP_OPERATE, "use true, or leave this header out")
        with keeping_operate(call.caller.key, call.access.services.clock.wall_ms()):
            return await route.handler(owner, call)

    others = {409: (f"see {KEEP_OPERATE}", None), **route.others}
    return replace(route, handler=handler, headers=(*route.headers, _FIELD), others=others)
