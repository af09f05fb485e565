"""msgspec rejects a value without saying which ones it takes. This finds them in the type."""

import json
import re
from collections.abc import Iterator, Sequence

from msgspec import inspect

_STEP = re.compile(r"\.(\w+)|\[(\d+|\.\.\.)\]")
_PLACE = " - at `$"


def choices_hint(error: Exception, kind: object) -> str:
    """Return `; use "a" or "b"` if an error of decoding as `kind` is about one of a few values, else nothing."""
    _, has_place, path = str(error).rpartition(_PLACE)
    if not has_place:
        return ""
    values: list[object] = []
    for found in _types_at(inspect.type_info(kind), [name or index for name, index in _STEP.findall(path)]):
        if isinstance(found, inspect.LiteralType):
            values += found.values
        elif isinstance(found, inspect.EnumType):
            values += [member.value for member in found.cls]
        elif isinstance(found, inspect.BoolType):
            values += [True, False]
        elif not isinstance(found, inspect.NoneType):
            return ""
    if not values:
        return ""
    *others, last = dict.fromkeys(map(json.dumps, values))
    return f"; use {', '.join(others)} or {last}" if others else f"; use {last}"


def _types_at(kind: inspect.Type, path: Sequence[str]) -> Iterator[inspect.Type]:
    """Yield the types that the value at a path may have."""
    if isinstance(kind, inspect.Metadata):
        yield from _types_at(kind.type, path)
    elif isinstance(kind, inspect.UnionType):
        for one in kind.types:
            yield from _types_at(one, path)
    elif not path:
        yield kind
    elif (inner := _within(kind, path[0])) is not None:
        yield from _types_at(inner, path[1:])


def _within(kind: inspect.Type, step: str) -> inspect.Type | None:
    match kind:
        case inspect.StructType(tag=str(tag)) if step == kind.tag_field:
            return inspect.LiteralType((tag,))
        case inspect.StructType():
            return next((field.type for field in kind.fields if field.encode_name == step), None)
        case inspect.DictType():
            return kind.value_type
        case inspect.CollectionType():
            return kind.item_type
        case _:
            return None
