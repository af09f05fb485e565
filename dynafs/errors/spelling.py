"""Suggestions for a name that may be mistyped."""

from collections.abc import Iterable
from difflib import get_close_matches
from itertools import islice

#: A node compares on its event loop, so further names are not considered.
COMPARED_MAX = 1000
#: Lets one wrong letter in three pass.
_SIMILARITY_MIN = 0.66


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return a question that suggests the most similar other name, empty if none is close."""
    others = {one.lower(): one for one in islice(known, COMPARED_MAX) if one != name}
    near = get_close_matches(name.lower(), others, 1, _SIMILARITY_MIN)
    return f"did you mean {others[near[0]]}?" if near else ""
