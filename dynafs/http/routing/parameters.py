"""Parameters of a request: names in the path, the query, and the context token."""

from collections.abc import Callable, Hashable, Mapping
from difflib import get_close_matches
from functools import cache, partial
from typing import Annotated, Any, cast
from urllib.parse import parse_qsl, unquote_to_bytes

import msgspec
from msgspec import inspect

from dynafs.api.headers import CONTEXT
from dynafs.core.files import FileName
from dynafs.core.wire.context_token import ContextTokens
from dynafs.errors import NameInvalid, RequestInvalid
from dynafs.services import Services

QUERY_FIELDS_MAX = 32
#: Digits of the longest number that a query may hold.
NUMBER_LENGTH_MAX = 18


def decoded(raw: str, field: str) -> str:
    """Return a percent-decoded path segment; "%2F" becomes "/" like any other character. Raises NameInvalid."""
    if "%" not in raw and raw.isascii():
        return raw
    try:
        return unquote_to_bytes(raw.encode("utf-8", "surrogateescape")).decode()
    except UnicodeDecodeError:
        raise NameInvalid(field, "the name is not valid UTF-8") from None


def file_name(rest: str) -> FileName:
    """Return the file that BUCKET/PATH, still percent-encoded, names. Raises NameInvalid."""
    bucket, _, path = rest.partition("/")
    if "%" not in rest and rest.isascii():
        return FileName.parse(bucket, path)
    return FileName.parse(decoded(bucket, "bucket"), decoded(path, "path"))


class NoQuery(msgspec.Struct, frozen=True):
    """The query of a route that has no query parameters."""


class QueryParser[Q]:
    """Parses queries into a struct: each field is a query parameter.

    Fields are whole numbers with `ge` and `le`, literals, booleans (true, false) or text, which may have a pattern
    and limits of its length. Each may be optional.
    """

    def __init__(self, kind: type[Q], limits: Mapping[str, int], *, is_read: bool = False) -> None:
        """Build a parser for the fields of a query struct.

        limits: maximum values by name. A field refers to one with the key "limit" in `msgspec.Meta(extra=...)`.
        is_read: whether the route only reads. If such a route has no parameters, it ignores any query: probes and cache
            busters add one, and it cannot be a misspelled parameter.
        """
        self._kind = kind
        fields = query_fields(cast("Hashable", kind))
        self._parsers = {one.name: _value_parser(one, limits) for one in fields}
        self._required = [one.name for one in fields if one.required]
        self._default = None if self._required else kind()
        self._is_ignored = is_read and not fields

    def parse(self, raw: str, *, skips_unknown: bool = False) -> Q:
        """Return the parameters of a query string.

        skips_unknown: whether to ignore unknown parameters, such as cache busters, unless they look like misspellings.
        Raises RequestInvalid for a parameter that is unknown, repeated, missing or out of range.
        """
        if (not raw or self._is_ignored) and self._default is not None:
            return self._default
        found: dict[str, object] = {}
        for name, text in query_pairs(raw):
            parser = self._parsers.get(name)
            if parser is None:
                if skips_unknown and not get_close_matches(name[:100].lower(), self._parsers, cutoff=0.8):
                    continue
                known = ", ".join(self._parsers) or "none"
                raise RequestInvalid(name, f"unknown query parameter; known here: {known}")
            if name in found:
                raise RequestInvalid(name, "given twice")
            found[name] = parser(text)
        for name in self._required:
            if name not in found:
                raise RequestInvalid(name, "this query parameter is required")
        return self._kind(**found)


def limits_of(services: Services) -> Mapping[str, int]:
    """Return the limits of query parameters that depend on settings and on the ring; see `QueryParser`."""
    limits = {"n": services.ring.n, "listing_rows_max": services.settings.limits.listing_rows_max}
    services.register.observe(lambda _, state: limits.update(n=state.newest.n))
    return limits


@cache
def query_fields(kind: Hashable) -> tuple[inspect.Field, ...]:
    """Return the fields of a query's struct."""
    info = inspect.type_info(kind)
    assert isinstance(info, inspect.StructType)
    return info.fields


def plain_type(field: inspect.Field) -> tuple[inspect.Type, Mapping[str, Any]]:
    """Return the type of a query parameter that is present, and its `msgspec.Meta(extra=...)`."""
    found = field.type
    if isinstance(found, inspect.UnionType):
        found = next(one for one in found.types if not isinstance(one, inspect.NoneType))
    if isinstance(found, inspect.Metadata):
        return found.type, found.extra or {}
    return found, {}


def _value_parser(field: inspect.Field, limits: Mapping[str, int]) -> Callable[[str], object]:
    kind, extra = plain_type(field)
    match kind:
        case inspect.IntType(ge=low, le=high):
            assert low is not None
            assert high is not None
            if "limit" in extra:
                return lambda text: _whole_number(field.name, low, limits[extra["limit"]], text)
            return partial(_whole_number, field.name, low, high)
        case inspect.LiteralType(values=values):
            return partial(_choice, field.name, {str(value): value for value in values})
        case inspect.BoolType():
            return partial(_choice, field.name, {"true": True, "false": False})
        case inspect.StrType(min_length=None, max_length=None, pattern=None):
            return str
        case _:
            assert isinstance(kind, inspect.StrType)
            rules = msgspec.Meta(min_length=kind.min_length, max_length=kind.max_length, pattern=kind.pattern)
            return partial(_checked_text, field.name, Annotated[str, rules])


def _whole_number(name: str, low: int, high: int, text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= NUMBER_LENGTH_MAX and low <= int(text) <= high):
        raise RequestInvalid(name, f"use a whole number from {low} to {high}")
    return int(text)


def _checked_text(name: str, kind: Any, text: str) -> object:
    try:
        return msgspec.convert(text, kind)
    except msgspec.ValidationError as error:
        raise RequestInvalid(name, str(error)) from None


def _choice(name: str, values: Mapping[str, object], text: str) -> object:
    if text not in values:
        raise RequestInvalid(name, f"use {' or '.join(values)}")
    return values[text]


def query_pairs(raw: str) -> list[tuple[str, str]]:
    """Return the decoded fields of a query string. Raises RequestInvalid."""
    try:
        return parse_qsl(raw, keep_blank_values=True, errors="strict", max_num_fields=QUERY_FIELDS_MAX)
    except ValueError, UnicodeError:
        raise RequestInvalid("query", "the query string cannot be decoded") from None


def context_of(headers: Mapping[str, str], tokens: ContextTokens, name: FileName) -> dict[str, int] | None:
    """Return the versions that a client has read of a file, by the context token it got with them; None without one.

    Raises RequestInvalid unless this cluster issued the token for this file.
    """
    text = headers.get(CONTEXT)
    if text is None:
        return None
    seen = tokens.read(name.key, text)
    if seen is None or sum(field.lower() == CONTEXT.lower() for field, _ in headers.items()) > 1:
        raise RequestInvalid(CONTEXT, "use the value that came with this object, unchanged; read the object again")
    return seen
