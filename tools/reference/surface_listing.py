"""The committed listing of the public surface. Regenerating it only adds entries, so it cannot hide a removal."""

from collections.abc import Iterable
from pathlib import Path

from tools.reference.surface import REQUIRES, surface

LISTING = Path(__file__).resolve().parents[2] / "dynafs/docs/reference/surface.txt"
HEADER = """\
# The public surface of all releases. `tools/dev docs` adds entries and never removes one; a test fails when the code
# loses one. Delete a line only if it was never released.
# f(2: x) is the second parameter or struct field, f(x=) a keyword, <1> a command's first argument.
"""


def listed(path: Path = LISTING) -> set[str]:
    """Return the entries of the listing."""
    return {line for line in path.read_text().splitlines() if line and not line.startswith("#")}


def surface_listing() -> str:
    """Return the listing with the entries of today's code added."""
    return HEADER + "".join(f"{entry}\n" for entry in sorted(listed() | surface()))


def lost(promised: Iterable[str], present: set[str]) -> list[str]:
    """Return the promised entries that are gone, or that require more of their callers now."""
    required = dict(entry.split(REQUIRES) for entry in present if REQUIRES in entry)

    def is_relaxed(entry: str) -> bool:
        name, found, before = entry.partition(REQUIRES)
        return bool(found) and name in required and set(required[name].split()) <= set(before.split())

    return sorted(entry for entry in promised if entry not in present and not is_relaxed(entry))
