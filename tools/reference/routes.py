"""The page of HTTP routes, from the OpenAPI document."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from dynafs.config.sections import LimitSettings
from dynafs.http.native import openapi
from dynafs.http.native.route_table import ROUTES
from tools.reference.markdown import code, page, prose, sentence, table

SOURCE = "dynafs/http/native/route_table.py"
#: Of a cluster with three copies and the default settings.
LIMITS = {"n": 3, "listing_rows_max": LimitSettings().listing_rows_max}
METHODS = ("get", "head", "put", "post", "delete", "patch", "options")
INTRODUCTION = """
Every route of a node; any node takes any request. Programs find the same at `GET /openapi.json`. [HTTP: what the
headers of a request mean](http.md) has conditions, ranges, digests and metadata; [errors](errors.md) lists the codes
in error bodies.
"""
#: Limits from here on only keep numbers within what programs can represent.
LARGE = 10**12
#: Parameters that mean the same in every path; described once.
SHARED = ("bucket", "path", "key")
Schema = Mapping[str, Any]


def routes_page() -> str:
    """Return the page."""
    document = msgspec.json.decode(openapi.document(ROUTES, LIMITS))
    operations = [
        (f"{method.upper()} {path}", item[method])
        for path, item in document["paths"].items()
        for method in METHODS
        if method in item
    ]
    overview = table(["route", "does"], [(code(name), prose(one["summary"])) for name, one in operations])
    schemas = document["components"]["schemas"]
    bodies = [_body(name, schema) for name, schema in sorted(schemas.items()) if schema.get("properties")]
    bodies += [f"### {name}\n\nOne of {_kind(schema)}." for name, schema in sorted(schemas.items()) if "enum" in schema]
    shared = [one for _, operation in operations for one in operation.get("parameters", ()) if _is_shared(one)]
    head = "## Parameters of many routes\n\n" + _parameters(shared)
    parts = [overview, head, *(_operation(*one) for one in operations), "## JSON bodies", *bodies]
    return page("HTTP routes", SOURCE, INTRODUCTION, *parts)


def _operation(name: str, operation: Schema) -> str:
    parts = [f"## `{name}`", sentence(operation["summary"])]
    if text := operation.get("description"):
        parts.append(prose(text))
    if parameters := [one for one in operation.get("parameters", ()) if not _is_shared(one)]:
        parts.append(_parameters(parameters))
    if body := operation.get("requestBody"):
        parts.append(f"Body: {_content(body)}.")
    answers = [
        (code(status), prose(one["description"]), _content(one))
        for status, one in sorted(operation["responses"].items())
        if status != "default"
    ]
    return "\n\n".join([*parts, _responses(answers)])


def _is_shared(parameter: Schema) -> bool:
    return parameter["in"] == "path" and parameter["name"] in SHARED


def _parameters(parameters: Iterable[Schema]) -> str:
    """Return a table with one row for each distinct parameter."""
    rows = [(code(one["name"]), one["in"], _kind(one["schema"]), prose(_meaning(one))) for one in parameters]
    return table(["parameter", "in", "type", "meaning"], dict.fromkeys(rows))


def _responses(rows: list[tuple[str, str, str]]) -> str:
    """Return a sentence for a single response, and a table for several."""
    if len(rows) != 1:
        return table(["status", "meaning", "body"], rows)
    status, meaning, body = rows[0]
    return f"Response: {status} {meaning}" + (f", {body}." if body else ".")


def _meaning(one: Schema) -> str:
    return str(one.get("description") or one["schema"].get("description") or "")


def _content(body: Schema) -> str:
    return ", ".join(
        code(media) + (f" {kind}" if (kind := _kind(one.get("schema", {}))) != "text" else "")
        for media, one in body.get("content", {}).items()
    )


def _body(name: str, schema: Schema) -> str:
    """Return the section of a JSON object. Its description may explain fields: "Purpose. field: text. a, b: text." """
    fields, required = schema["properties"], schema.get("required", ())
    purpose, meanings = _explained(" ".join(schema.get("description", "").split()), fields)
    rows = [
        (code(field), _kind(one) + ("" if field in required else ", optional"), prose(meanings.get(field, "")))
        for field, one in fields.items()
    ]
    return "\n\n".join(filter(None, [f"### {name}", sentence(purpose), table(["field", "type", "meaning"], rows)]))


def _explained(description: str, fields: Iterable[str]) -> tuple[str, dict[str, str]]:
    """Return the purpose of an object, and {field: what its description says of it}."""
    field = f"(?:{'|'.join(map(re.escape, fields))})"
    purpose, *parts = re.split(rf"(?:^|(?<=\. ))({field}(?:, {field})*): ", description, flags=re.IGNORECASE)
    texts = zip(parts[::2], parts[1::2], strict=True)
    return purpose, {name: text.strip(" .") for names, text in texts for name in names.lower().split(", ")}


def _kind(schema: Schema) -> str:
    """Return the type of a value in words."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{name.lower()})"
    if choices := schema.get("anyOf") or schema.get("oneOf"):
        return " or ".join(dict.fromkeys(map(_kind, choices)))
    if "enum" in schema or "const" in schema:
        return ", ".join(code(one) for one in schema.get("enum", [schema.get("const")]))
    if schema.get("type") == "array":
        return f"list of {_kind(schema.get('items', {})) or 'values'}"
    if schema.get("type") == "object":
        inner = schema.get("additionalProperties")
        return f"object of {_kind(inner)}" if isinstance(inner, Mapping) and inner else "object"
    name = {"string": "text", "null": "null"}.get(schema.get("type", ""), schema.get("type", ""))
    return " ".join([name, *_limits(schema)]) if name else "any"


def _limits(schema: Schema) -> Iterator[str]:
    for word, low, high in (("", "minimum", "maximum"), ("of length ", "minLength", "maxLength")):
        if low in schema and schema.get(high, LARGE) < LARGE:
            yield f"{word}{schema[low]} to {schema[high]}"
        elif low in schema:
            yield f"{word}from {schema[low]}"
        elif schema.get(high, LARGE) < LARGE:
            yield f"{word}up to {schema[high]}"
