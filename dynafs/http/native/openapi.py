"""The API described to programs (OpenAPI 3.1), made from the routes and the structs of their bodies."""

import asyncio
import inspect
import re
from collections.abc import Iterable, Mapping
from functools import cache
from http import HTTPStatus
from typing import Any

import msgspec
from aiohttp import web
from msgspec import UNSET, UnsetType

from dynafs import __version__
from dynafs.api.errors import ErrorBody
from dynafs.api.keys import KeyId, TeamName
from dynafs.api.links import LinkId
from dynafs.api.oidc import ProviderName
from dynafs.api.outcomes import RequestKeyText
from dynafs.api.scalars import BucketName, ChunkId, FilePath, NodeName
from dynafs.api.uploads import PartNumber, UploadId
from dynafs.http.responses import json_response
from dynafs.http.routing.parameters import NoQuery, plain_type, query_fields
from dynafs.http.routing.route import FORM, AnyRoute, Call, JsonBody

Schema = Mapping[str, object]

#: Parameters of paths: {name: (type, description)}.
PATH_PARAMETERS: Mapping[str, tuple[Any, str]] = {
    "bucket": (BucketName, "name of the bucket"),
    "path": (FilePath, "name of the object in its bucket, up to 1024 bytes of UTF-8; may contain '/'"),
    "id": (ChunkId, "id of the chunk"),
    "key": (KeyId, "id of the access key"),
    "group": (TeamName, "name of the group"),
    "policy": (TeamName, "name of the policy"),
    "provider": (ProviderName, "name of the OpenID Connect provider"),
    "request_key": (RequestKeyText, "Idempotency-Key of the write"),
    "upload": (UploadId, "id of the upload"),
    "number": (PartNumber, "number of the part"),
    "link": (LinkId, "id of the link"),
    "target": (str, "name of the target"),
    "machine": (NodeName, "name of the machine"),
    "node": (NodeName, "name of the node"),
    "name": (str, "name of the job; GET /v1/jobs lists all"),
}
_REFERENCE = "#/components/schemas/{name}"
_BYTES = {"type": "string", "format": "binary"}
_FORM_SCHEMA = {
    "type": "object",
    "required": ["file"],
    "properties": {"file": {"type": "array", "minItems": 1, "items": _BYTES}},
}


class _Content(msgspec.Struct, omit_defaults=True):
    schema: Schema
    example: msgspec.Raw | UnsetType = UNSET


class _Parameter(msgspec.Struct, rename={"place": "in"}):
    name: str
    place: str
    description: str
    schema: Schema
    required: bool = False


class _Response(msgspec.Struct, omit_defaults=True):
    description: str
    content: dict[str, _Content] = {}


class _RequestBody(msgspec.Struct):
    required: bool
    content: dict[str, _Content]


class _Operation(msgspec.Struct, omit_defaults=True, rename="camel"):
    operation_id: str
    summary: str
    parameters: list[_Parameter]
    responses: dict[str, _Response]
    request_body: _RequestBody | UnsetType = UNSET


class _Document(msgspec.Struct):
    openapi: str
    info: dict[str, str]
    paths: dict[str, dict[str, _Operation]]
    components: dict[str, Mapping[str, Schema]]
    security: list[dict[str, list[str]]]


class DocumentRoutes:
    """Serves the document."""

    def __init__(self, routes: Iterable[AnyRoute], limits: Mapping[str, int]) -> None:
        """Prepare the document, which is built when it is first requested.

        limits: the maximum values of query parameters. See `parameters.QueryParser`.
        """
        routes = tuple(routes)
        self._limits = limits
        self._document = cache(lambda **current: document(routes, current))

    async def get(self, _: Call[None, NoQuery, None]) -> web.StreamResponse:
        """Return the document."""
        # In a thread: to write it takes long, and few ask for it.
        return json_response(await asyncio.to_thread(self._document, **self._limits))


def document(routes: Iterable[AnyRoute], limits: Mapping[str, int]) -> msgspec.Raw:
    """Return the OpenAPI document as JSON.

    limits: the maximum values of query parameters. See `parameters.QueryParser`.
    """
    routes = tuple(routes)
    schemas, components = _body_schemas(routes)
    paths: dict[str, dict[str, _Operation]] = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route, schemas, limits)
    info = {"title": "dynafs", "version": __version__, "description": "Quorum-replicated object store"}
    security = {"token": {"type": "http", "scheme": "bearer"}}
    return msgspec.Raw(
        msgspec.json.encode(
            _Document(
                "3.1.0",
                info,
                paths,
                {"schemas": components, "securitySchemes": security},
                [{}, {"token": []}],
            )
        )
    )


def _body_schemas(routes: Iterable[AnyRoute]) -> tuple[dict[Any, Schema], dict[str, Schema]]:
    """Return ({struct: its schema}, {name: schema that these refer to}) for the JSON bodies of these routes."""
    kinds: list[Any] = [ErrorBody]
    for route in routes:
        kinds += [route.returns, *(kind for _, kind in route.others.values())]
        if isinstance(route.takes, JsonBody):
            kinds.append(route.takes.kind)
    kinds = [kind for kind in dict.fromkeys(kinds) if kind is not None and not isinstance(kind, str)]
    found, components = msgspec.json.schema_components(kinds, ref_template=_REFERENCE)
    for schema in components.values():
        if "description" in schema:
            schema["description"] = _as_markdown(schema["description"])
    return dict(zip(kinds, found, strict=True)), components


def _as_markdown(docstring: str) -> str:
    """Return a docstring with its fields as a list. Markdown would join their lines into one paragraph."""
    return re.sub(r"(?m)^([a-z_0-9]+(?:, [a-z_0-9]+)*): ", r"- `\1`: ", inspect.cleandoc(docstring))


def _operation(route: AnyRoute, schemas: Mapping[Any, Schema], limits: Mapping[str, int]) -> _Operation:
    responses = {str(route.status): _Response(HTTPStatus(route.status).phrase, _content(route.returns, schemas))}
    for status, (description, kind) in route.others.items():
        responses[str(status)] = _Response(description, _content(kind, schemas))
    responses["default"] = _Response("an error", _content(ErrorBody, schemas))
    parameters = [*_path_parameters(route.path), *_query_parameters(route.query, limits)]
    parameters += [_Parameter(one.name, "header", one.description, one.schema) for one in route.headers]
    operation_id = "_".join([route.method.lower(), *(part.strip("{}") for part in route.path.split("/")[1:])])
    return _Operation(operation_id, route.summary, parameters, responses, _request_body(route, schemas))


def _content(kind: Any, schemas: Mapping[Any, Schema]) -> dict[str, _Content]:
    if kind is None:
        return {}
    return {kind: _Content(_BYTES)} if isinstance(kind, str) else {"application/json": _Content(schemas[kind])}


def _request_body(route: AnyRoute, schemas: Mapping[Any, Schema]) -> _RequestBody | UnsetType:
    match route.takes:
        case None:
            return UNSET
        case JsonBody(kind, example, is_required):
            content = _Content(schemas[kind], msgspec.Raw(example.encode()))
            return _RequestBody(is_required, {"application/json": content})
        case media_type:
            schema = _FORM_SCHEMA if media_type == FORM else _BYTES
            return _RequestBody(media_type == FORM, {media_type: _Content(schema)})


def _path_parameters(path: str) -> Iterable[_Parameter]:
    for part in path.split("/"):
        if part.startswith("{"):
            kind, description = PATH_PARAMETERS[part.strip("{}")]
            yield _Parameter(part.strip("{}"), "path", description, msgspec.json.schema(kind), required=True)


def _query_parameters(kind: Any, limits: Mapping[str, int]) -> Iterable[_Parameter]:
    _, components = msgspec.json.schema_components([kind], ref_template=_REFERENCE)
    for field in query_fields(kind):
        schema = components[kind.__name__]["properties"][field.name]
        # A parameter that is left out is no null.
        schema = {**schema.get("anyOf", [schema])[0]}
        _, extra = plain_type(field)
        if "limit" in extra:
            schema["maximum"] = limits[extra["limit"]]
        yield _Parameter(field.name, "query", schema.pop("description", ""), schema, required=field.required)
