"""Sizes and rates as people type and read them. Options, settings, spec files and the console share one grammar."""

import re

from dynafs.core.ring.names import excerpt
from dynafs.errors import RequestInvalid

_LENGTH_MAX = 64
_SIZE_BYTES_MAX = 1 << 62
#: Every unit is a power of 1024, also when it is written as GB.
_PREFIXES = "KMGTP"
_SIZE = re.compile(
    rf"(?P<whole>\d+|(?=\.))(?:\.(?P<fraction>\d+))? ?(?:(?P<prefix>[{_PREFIXES}])I?B?|(?P<bytes>B|BYTES?))?", re.ASCII
)
#: A comma is a decimal point in many countries. Only in a number of bytes is it clear that it groups digits.
_GROUPED_BYTES = re.compile(r"[1-9]\d{0,2}(,\d{3})+ ?(B|BYTES)", re.ASCII)
_ROUNDED_AND_EXACT = re.compile(r"[\d.]+ ?\w+ ?\((.*BYTES?)\)", re.ASCII)


def parse_size_bytes(text: str, field: str = "size") -> int:
    """Return the bytes in a size such as 65536, 64K, 1.5TB or 500.0 GiB. Raises RequestInvalid."""
    return _bytes_in(text, field, 1, "a size such as 64KiB, 500GB or 1.5 TiB")


def parse_bytes_per_s(text: str, field: str = "rate", bare_bytes: int = 1) -> int:
    """Return the bytes per second in a size, which may end in /s.

    bare_bytes: the unit to assume for a number that has none.

    Raises RequestInvalid.
    """
    size = text.strip()
    return _bytes_in(size[:-2] if size.endswith(("/s", "/S")) else size, field, bare_bytes, "a rate such as 10 MiB/s")


def _bytes_in(text: str, field: str, bare_bytes: int, expected: str) -> int:
    plain = " ".join(text.upper().split()) if len(text) <= _LENGTH_MAX else ""
    if both := _ROUNDED_AND_EXACT.fullmatch(plain):
        plain = both[1]
    found = _SIZE.fullmatch(plain.replace(",", "") if _GROUPED_BYTES.fullmatch(plain) else plain)
    if found is None:
        cause = "it cannot be negative; " if plain.startswith("-") else ""
        raise RequestInvalid(field, f"{excerpt(text)}: {cause}write {expected}")
    unit = 1024 << 10 * _PREFIXES.index(found["prefix"]) if found["prefix"] else 1 if found["bytes"] else bare_bytes
    # In integers: a float loses bytes from 8 PiB on.
    fraction = found["fraction"] or ""
    scale = 10 ** len(fraction)
    scaled = int(found["whole"] + fraction) * unit
    if scaled % scale and (unit == 1 or scaled < scale):
        raise RequestInvalid(field, f"{excerpt(text)} is not a whole number of bytes; write {expected}")
    if scaled > _SIZE_BYTES_MAX * scale:
        raise RequestInvalid(field, f"{excerpt(text)} is too large; the limit is {_SIZE_BYTES_MAX >> 50} PiB")
    return int((scaled + scale // 2) // scale)


def human_size(size_bytes: int) -> str:
    """Return a size for people, such as 1.5 MiB."""
    size = float(size_bytes)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if size < 1024:
            return f"{size:.0f} {unit}" if unit == "B" else f"{size:.1f} {unit}"
        size /= 1024
    return f"{size:.1f} TiB"
