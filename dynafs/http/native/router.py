"""Hands a request to the handler of its route."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from types import MethodType
from typing import Any, NamedTuple
from urllib.parse import quote, unquote, urlencode

from aiohttp import web

from dynafs.core.access import Action
from dynafs.core.access.derived import DerivedKey
from dynafs.errors import DynafsError, ImportUnderWay, MethodNotAllowed, NotFound
from dynafs.http.access.callers import Caller, without_signature
from dynafs.http.access.conditions import (
    VERSION_ID,
    Facts,
    present,
)
from dynafs.http.access.permissions import Access
from dynafs.http.errors import error_response
from dynafs.http.fast_path.request import FastRequest
from dynafs.http.headers.fields import check_fields
from dynafs.http.native.files import FileRoutes
from dynafs.http.native.operation_names import operation_name
from dynafs.http.native.permissions import access_of
from dynafs.http.native.route_table import ALIASES, RESOURCES
from dynafs.http.pipeline.request import OBJECTS, Request
from dynafs.http.routing.parameters import QueryParser, file_name, limits_of, query_pairs
from dynafs.http.routing.path_tree import PathTree
from dynafs.http.routing.route import AnyRoute, Call, JsonBody, Resource
from dynafs.http.shared.bodies import json_body, small_body
from dynafs.objects.catalog.aliases import UNUSED_ID
from dynafs.services import Services

#: The method that every path has without a route.
OPTIONS = "OPTIONS"
#: In the order of `Allow`.
METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE", OPTIONS)
_OBJECT_PATH = "/v1/files/{bucket}/{path}"


class _Operation(NamedTuple):
    """A route with its handler's object."""

    route: AnyRoute
    handler: Callable[[Call[Any, Any, Any]], Awaitable[web.StreamResponse]]
    query: QueryParser[Any]
    takes_conditions: bool
    name: str


class _Place(NamedTuple):
    """The operations that share a path template.

    fixed_size: the number of characters before the template's first parameter.
    """

    operations: dict[str, _Operation]
    allowed: str
    fixed_size: int


class Router:
    """The routes of one node: by default, those of the native API."""

    def __init__(self, services: Services, resources: Iterable[Resource[Any]] = RESOURCES) -> None:
        self._services = services
        self._settings = services.settings.http
        limits = limits_of(services)
        by_path: dict[str, dict[str, _Operation]] = {}
        for resource in resources:
            owner = resource.make(services)
            if isinstance(owner, FileRoutes):
                self._plain = {"GET": owner.get_plain, "HEAD": owner.get_plain, "PUT": owner.put_plain}
            for route in resource.routes:
                by_path.setdefault(route.path, {})[route.method] = _operation(route, owner, limits)
        self._paths = PathTree({path: _place(path, operations) for path, operations in by_path.items()})

    def locate(self, request: Request, path: str) -> _Place | None:
        """Return the routes of a path, and note what the request asks for: it is recorded even if its key is wrong."""
        place = self._paths.find(ALIASES.get(path, path))
        if place is not None and (operation := place.operations.get(request.method)) is not None:
            subject = request.subject
            subject.operation = operation.name
            if "{bucket}" in operation.route.path:
                bucket, _, file = path[place.fixed_size :].partition("/")
                subject.bucket = unquote(bucket) if "%" in bucket else bucket
                if "{path}" in operation.route.path:
                    subject.file = unquote(file) if "%" in file else file
        return place

    def route(
        self, request: Request, place: _Place | None, caller: Caller, path: str, query: str
    ) -> Awaitable[web.StreamResponse]:
        """Authorize a request, call the handler of its route, and return the response.

        place: the result of `locate`.
        path, query: as the client sent them, still percent-encoded.
        Raises DynafsError.
        """
        # A fast-path request names one object and has no options. If a grant settles it, it needs no `Access`.
        is_limited = isinstance(caller.key, DerivedKey) and caller.key.limit
        if (
            isinstance(request, FastRequest)
            and place
            and not is_limited
            and not self._services.status.is_importing
            and (caller.is_known or request.method != "PUT")
        ):
            action = place.operations[request.method].route.action
            if self._services.authorizer.is_granted(caller.key, action, request.subject.bucket, request.subject.file):
                request.kind = OBJECTS
                return self._plain[request.method](request, caller, file_name(path[place.fixed_size :]))
        return self._dispatch(request, place, caller, path, query)

    async def _dispatch(
        self, request: Request, place: _Place | None, caller: Caller, path: str, query: str
    ) -> web.StreamResponse:
        operation = None if place is None else place.operations.get(request.method)
        access = access_of(
            self._services, caller, request.client, request.headers, query, is_put=request.method == "PUT"
        )
        query = without_signature(query)
        request.permit = access.permit
        if place is None or operation is None:
            return await _without_route(access, place, request.method, path)
        route = operation.route
        if self._services.status.is_importing and not _serves_during_import(route):
            raise ImportUnderWay(self._services.status.import_progress)
        rest = path[place.fixed_size :]
        request.kind = OBJECTS if route.path == _OBJECT_PATH else route.path
        if route.is_inquiry:
            request.subject.is_inquiry = True
        action, bucket, file = _asked(route, rest, query)
        given_id = dict(query_pairs(query)).get("version_id", "") if "-" in query and route.target is file_name else ""
        if given_id:
            query = await self._with_own_id(rest, query, given_id)
        if query and file is not None:
            access = access.given(_version_in(query))
        is_early = action.target in ("file", "listing") and (file is None or isinstance(route.takes, JsonBody))
        try:
            if is_early:
                await _require_early(access.deferring("s3:"), route, action, bucket, file)
            elif route.admits_operators and await access.allows(Action.OPERATE, ""):
                await access.require(Action.OPERATE)
            else:
                await access.require(action, bucket, file)
            return await operation.handler(
                Call(request, caller, *await self._parse(request, operation, rest, query), access)
            )
        except DynafsError as error:
            if file is not None:
                await access.check_absence(error, action, bucket, file)
            if given_id and isinstance(error, NotFound) and UNUSED_ID in error.message:
                raise NotFound("version", f"{given_id} of {unquote(rest)}") from None
            raise

    async def _with_own_id(self, rest: str, query: str, given_id: str) -> str:
        """Replace the alias of an imported version in a query, so that policies see the id that the handler uses."""
        bucket, _, path = rest.partition("/")
        own_id = await self._services.aliases.resolve_in(unquote(bucket), unquote(path), given_id)
        pairs = [(name, own_id if name == "version_id" else value) for name, value in query_pairs(query)]
        return urlencode(pairs, quote_via=quote)

    async def _parse(
        self, request: Request, operation: _Operation, rest: str, query: str
    ) -> tuple[object, object, object]:
        """Return the target, the query and the body of a call."""
        check_fields(request.method, request.version, request.headers, takes_conditions=operation.takes_conditions)
        target = operation.route.target(rest)
        is_download = operation.route.path == _OBJECT_PATH and request.method in ("GET", "HEAD")
        parameters = operation.query.parse(query, skips_unknown=is_download and "Authorization" not in request.headers)
        takes = operation.route.takes
        body = await self._body(request, takes) if isinstance(takes, JsonBody) else None
        if body is not None:
            request.details = body
        if request.method == "POST" and any(getattr(one, "dry_run", False) for one in (parameters, body)):
            request.subject.is_inquiry = True
        return target, parameters, body

    def has(self, path: str) -> bool:
        """Return whether any route serves a path."""
        return self._paths.find(path) is not None

    async def _body(self, request: Request, takes: JsonBody[Any]) -> object:
        """Return the decoded JSON body. Raises RequestInvalid, NotSupported, BodyIncomplete, BodyTooSlow."""
        body = await small_body(request.general, self._settings, takes.size_bytes_max)
        if not body and not takes.is_required:
            body = b"{}"
        return json_body(body, takes.kind, takes.example, takes.blanks)


def _asked(route: AnyRoute, rest: str, query: str) -> tuple[Action, str, str | None]:
    """Return the action, bucket and path to authorize. Names are validated later, so that a refusal comes first."""
    if "{bucket}" not in route.path:
        return route.action, "", None
    bucket, _, path = rest.partition("/")
    action = route.action
    if query and route.version_action and any(name in ("version_id", "at") for name, _ in query_pairs(query)):
        action = route.version_action
    return action, unquote(bucket), unquote(path) if route.target is file_name and action.target == "file" else None


async def _require_early(access: Access, route: AnyRoute, action: Action, bucket: str, file: str | None) -> None:
    """Authorize a request whose handler will check the rest. If a body can name versions, either action admits it."""
    other = route.version_action if isinstance(route.takes, JsonBody) else None
    if other is None or not await access.allows(other, bucket, file):
        await access.require(action, bucket, file)


def _version_in(query: str) -> Facts:
    """Return the version that a query names. The handler finds and confirms the one of a point in time."""
    fields = dict(query_pairs(query))
    return {VERSION_ID: None if "at" in fields else present(fields.get("version_id"))}


def _serves_during_import(route: AnyRoute) -> bool:
    """An operator may log in and watch, but no client may take half of the buckets or objects for all."""
    is_reading = route.method in ("GET", "HEAD") and route.action != Action.LIST_BUCKETS
    return route.action == Action.OPEN or (is_reading and route.action.target not in ("file", "listing"))


async def _without_route(access: Access, place: _Place | None, method: str, path: str) -> web.StreamResponse:
    """Answer a request without a route. Only a caller with a key learns which other paths and methods there are."""
    is_open = place is not None and any(one.route.action is Action.OPEN for one in place.operations.values())
    await access.require(Action.OPEN if is_open else Action.AUTHENTICATED)
    if place is None:
        error = NotFound("route", path[:200])
        if not path.startswith("/v1/"):
            error.message += "; objects are at /v1/files/BUCKET/PATH, and S3 has a port of its own"
        raise error
    return _without_operation(method, place.allowed)


def allowed_methods(methods: Iterable[str]) -> str:
    """Return the value of `Allow` for a path with routes for these methods."""
    found = {*methods, OPTIONS}
    if "GET" in found:
        found.add("HEAD")
    return ", ".join(method for method in METHODS if method in found)


def _operation(route: AnyRoute, owner: object, limits: Mapping[str, int]) -> _Operation:
    takes_conditions = any(one.name in ("If-Match", "If-None-Match") for one in route.headers)
    query = QueryParser(route.query, limits, is_read=route.method in ("GET", "HEAD"))
    name = operation_name(route.method, route.path)
    return _Operation(route, MethodType(route.handler, owner), query, takes_conditions, name)


def _place(path: str, operations: dict[str, _Operation]) -> _Place:
    if "GET" in operations:
        operations.setdefault("HEAD", operations["GET"])
    parameter = path.find("{")
    return _Place(operations, allowed_methods(operations), parameter if parameter >= 0 else len(path))


def _without_operation(method: str, allowed: str) -> web.StreamResponse:
    """Return the response for a method that no route has: what OPTIONS asks for, or 405."""
    if method == OPTIONS:
        return web.Response(status=204, headers={"Allow": allowed})
    response = error_response(MethodNotAllowed(f"{method} is not offered here; use {allowed}", allowed=allowed))
    response.headers["Allow"] = allowed
    return response
