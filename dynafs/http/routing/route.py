"""What a route is: one operation of the HTTP API, described once for the matcher, access control and OpenAPI."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Generic, NamedTuple, TypeVar

from aiohttp import web

from dynafs.access import Action
from dynafs.http.access.callers import Caller
from dynafs.http.access.permissions import Access
from dynafs.http.routing.parameters import NoQuery
from dynafs.services import Services

R = TypeVar("R")
T = TypeVar("T")
Q = TypeVar("Q")
B = TypeVar("B")

OCTETS = "application/octet-stream"
FORM = "multipart/form-data"


class Call(NamedTuple, Generic[T, Q, B]):
    """One request with its parameters.

    caller: its sender. target: what the path names, None for a fixed path. body: the decoded JSON body, None when the
    route has none or its handler reads the body from the request. access: authorizes further actions.
    """

    request: web.BaseRequest
    caller: Caller
    target: T
    query: Q
    body: B
    access: Access


#: The call of a route with a fixed path and without parameters.
PlainCall = Call[None, NoQuery, None]


class JsonBody(NamedTuple, Generic[B]):
    """The JSON body that a route takes. example: a valid one, for errors and OpenAPI. is_required: no: an empty body
    is `{}`. size_bytes_max: larger for bodies with lists or metadata. blanks: {field: a value that means the same as
    leaving it out}."""

    kind: type[B]
    example: str
    is_required: bool = True
    size_bytes_max: int = 4096
    blanks: Mapping[str, object] | None = None


class HeaderField(NamedTuple):
    """A header field of a request. schema: JSON schema of its value."""

    name: str
    description: str
    schema: Mapping[str, object]


def _no_target(_: str) -> None:
    """Return None: a fixed path names nothing."""


# Defaults of the generic fields below. Routes with other types in their handler's Call set the fields.
_NO_TARGET: Any = _no_target
_NO_QUERY: Any = NoQuery


@dataclass(frozen=True, slots=True)
class Route(Generic[R, T, Q, B]):
    """One method on one path.

    path: template; `{path}` matches the rest of a path with all its slashes, any other parameter one segment.
    action: what is authorized. handler: method of a resource. returns: struct of the JSON body of a successful
    response, or its media type; None when it has no body. status: of a successful response.
    target: parses a path from its first parameter on, still percent-encoded. query: struct with a field for each query
    parameter, see `parameters.QueryParser`. takes: JSON body, or the media type of a body that the handler reads.
    others: {status: (description, struct of the body)} of responses beside `status`. version_action: authorized
    instead of `action` if the query has `version_id` or `at`; with a JSON body, either one admits the request. The
    handler must authorize again with whatever the URL's path does not say: the files of a form, the prefix of a
    listing, a JSON body. is_inquiry: a POST that changes nothing; so is any request with `dry_run`.
    """

    method: str
    path: str
    action: Action
    handler: Callable[[R, Call[T, Q, B]], Awaitable[web.StreamResponse]]
    summary: str
    returns: Any = None
    status: int = 200
    target: Callable[[str], T] = _NO_TARGET
    query: type[Q] = _NO_QUERY
    takes: JsonBody[B] | str | None = None
    headers: tuple[HeaderField, ...] = ()
    others: Mapping[int, tuple[str, Any]] = field(default_factory=dict)
    version_action: Action | None = None
    is_inquiry: bool = False


@dataclass(frozen=True, slots=True)
class Resource(Generic[R]):
    """Routes whose handlers are methods of one object. make: makes the object when a node starts."""

    make: Callable[[Services], R]
    routes: tuple[Route[R, Any, Any, Any], ...]


AnyRoute = Route[Any, Any, Any, Any]
