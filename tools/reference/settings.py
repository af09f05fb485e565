"""The page of settings, from the structs in dynafs/config/sections.py and the text below each field."""

import ast
import inspect
from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import msgspec
from msgspec import inspect as types

from dynafs.config import MemberSettings, Section, Settings, sections
from tools.reference.markdown import code, page, prose, table

SOURCE = "dynafs/config/sections.py"
UNITS = ((1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"))
INTRODUCTION = """
A node reads one TOML file: `dynafs serve --config node.toml`. Every table below is a table of that file, and
[configs/node.toml](../../../configs/node.toml) is a complete example. Names end in their unit. Unknown settings and
values outside their range stop the node at its start, and the message names each of them.

A size, rate or duration is a number in that unit, or [text with any unit](command-line.md#sizes-durations-and-times):
`cache_size_bytes = "1GiB"`, `--set healing.hint_age_s=6h`.

The secret and the token may come from the environment instead: `DYNAFS_CLUSTER_SECRET`, `DYNAFS_HTTP_TOKEN`.
"""


def settings_page() -> str:
    """Return the page."""
    tables = [(f"[{field.name}]", field.type) for field in msgspec.structs.fields(Settings)]
    place = [name for name, _ in tables].index("[cluster]") + 1
    tables.insert(place, ("[[cluster.members]]", MemberSettings))
    return page("Settings", SOURCE, INTRODUCTION, *(_section(name, kind) for name, kind in tables))


def _section(name: str, kind: type[Section]) -> str:
    texts = dict(_field_texts(kind))
    rows = [
        (code(one.name), _default(one), _values(one), prose(texts[one.name]))
        for one in types.type_info(kind).fields  # type: ignore[attr-defined]
    ]
    return f"## `{name}`\n\n{prose(inspect.getdoc(kind) or '')}\n\n" + table(
        ["setting", "default", "values", "meaning"], rows
    )


def _field_texts(kind: type) -> Iterator[tuple[str, str]]:
    """Yield (field, text below it) of a struct."""
    classes = {one.name: one for one in ast.parse(inspect.getsource(sections)).body if isinstance(one, ast.ClassDef)}
    body = classes[kind.__name__].body
    for field, text in pairwise(body):
        if isinstance(field, ast.AnnAssign) and isinstance(field.target, ast.Name) and isinstance(text, ast.Expr):
            yield field.target.id, ast.literal_eval(text.value)


def _default(field: types.Field) -> str:
    if field.required:
        return "required"
    value = field.default
    if value in ("", ()):
        return "empty"
    return code(number(value, field.name) if isinstance(value, int | float) else msgspec.json.encode(value).decode())


def number(value: Any, name: str) -> str:
    """Return a number as the file may have it; sizes in a unit that people read."""
    if isinstance(value, bool):
        return str(value).lower()
    if "bytes" in name and value >= 1024:
        size, unit = next((size, unit) for size, unit in UNITS if value >= size)
        return f"{value / size:g} {unit}"
    return f"{value:g}" if isinstance(value, float) and value < 1e6 else str(int(value))


def _values(field: types.Field) -> str:
    kind = field.type
    if isinstance(kind, types.LiteralType):
        return ", ".join(code(f'"{one}"') for one in kind.values)
    if isinstance(kind, types.IntType | types.FloatType):
        return f"{number(kind.ge, field.name)} to {number(kind.le, field.name)}"
    names = {types.StrType: "text", types.BoolType: "`true`, `false`", types.VarTupleType: "list"}
    return names[type(kind)]
