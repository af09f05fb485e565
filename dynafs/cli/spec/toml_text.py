"""What tomllib lacks: values as one line of printable TOML, and the line on which a value stands."""

import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from datetime import date
from typing import Any

from dynafs.api.spec import Place

_BARE_KEY = re.compile(r"[A-Za-z0-9_-]+")
_CLOSING = re.compile(r"[]}]|'{3}|\"{3}")


def inline(value: object) -> str:
    """Return a built-in value as TOML."""
    match value:
        case str():
            escaped = value.replace("\\", "\\\\").replace('"', '\\"')
            return '"' + "".join(char if char.isprintable() else f"\\U{ord(char):08x}" for char in escaped) + '"'
        case dict():
            return "{ " + ", ".join(f"{dotted((key,))} = {inline(one)}" for key, one in value.items()) + " }"
        case list() | tuple():
            return "[" + ", ".join(map(inline, value)) + "]"
        case date():
            return value.isoformat()
        case _:
            return str(value).lower()


def verbatim(text: str) -> str:
    """Return a string as TOML without escapes, on several lines, if it can be written so."""
    is_plain = "'''" not in text and text.replace("\n", "").replace("\t", "").isprintable()
    return f"'''\n{text}'''" if is_plain else inline(text)


def dotted(place: Place) -> str:
    """Return a place such as buckets."example.com".cors[0]."""
    return "".join(
        f"[{part}]" if isinstance(part, int) else f".{part if _BARE_KEY.fullmatch(part) else inline(part)}"
        for part in place
    ).removeprefix(".")


def line_numbers(text: str) -> dict[Place, int]:
    """Return the line of the statement that first names each table and key of a valid document."""
    found: dict[Place, int] = {}
    table: Place = ()
    lengths = Counter[Place]()
    for number, is_header, parsed in _statements(text):
        place = () if is_header else table
        rest = parsed
        while isinstance(rest, dict) and len(rest) == 1:
            ((key, rest),) = rest.items()
            place = (*place, key)
            found.setdefault(place, number)
            if is_header and isinstance(rest, list):
                lengths[place] += 1
            if lengths[place]:
                place = (*place, lengths[place] - 1)
                found.setdefault(place, number)
        if is_header:
            table = place
    return found


def _statements(text: str) -> Iterator[tuple[int, bool, Any]]:
    """Yield (first line, whether it is a table header, its value). A statement ends where it begins to parse."""
    first = 1
    statement = ""
    for number, line in enumerate(text.split("\n"), 1):
        statement += f"{line}\n"
        # Parsing after each line would take minutes for an array with thousands of members.
        if number > first and not _CLOSING.search(line):
            continue
        try:
            parsed = tomllib.loads(statement)
        except tomllib.TOMLDecodeError:
            continue
        yield first, statement.lstrip().startswith("["), parsed
        first = number + 1
        statement = ""
