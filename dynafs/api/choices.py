"""The few values that a type takes: msgspec does not name them in its errors, and people spell them otherwise."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence

from msgspec import inspect

_STEP = re.compile(r"\.(\w+)|\[(\d+|\.\.\.)\]")
_PLACE = " - at `$"
#: What a boolean may stand for. YAML, and so Helm, reads `on` and `off` without quotes as booleans.
_SWITCHES = {"false": ("off", ""), "true": ("on", "enabled")}


def meant_choice(value: object, choices: Iterable[object]) -> object:
    """Return the choice that a value names in another case, or as a boolean. Without one, return the value."""
    words = {one.lower(): one for one in choices if isinstance(one, str)}
    given = str(value).lower()
    return next((words[one] for one in (given, *_SWITCHES.get(given, ())) if one in words), value)


def with_meant_choices(value: object, kind: inspect.Type) -> object:
    """Return a value from a file, with `meant_choice` applied wherever its type has choices."""
    kinds = list(_types_at(kind, ()))
    if any(isinstance(one, inspect.StrType) for one in kinds):
        return value
    for one in kinds:
        match one, value:
            case inspect.StructType() | inspect.DictType(), dict():
                inner = {name: _within(one, name) or inspect.AnyType() for name in value}
                return {name: with_meant_choices(item, inner[name]) for name, item in value.items()}
            case inspect.CollectionType(), list():
                return [with_meant_choices(item, one.item_type) for item in value]
            case inspect.LiteralType(), _:
                value = meant_choice(value, one.values)
            case inspect.EnumType(), _:
                value = meant_choice(value, (member.value for member in one.cls))
    return value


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
