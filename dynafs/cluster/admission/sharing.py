"""Deadlock avoidance for reservations in one budget: the banker's algorithm for a single resource."""

from collections.abc import Iterable
from typing import NamedTuple


class Demand(NamedTuple):
    """The largest size that a request needs at once, and what it has reserved of that."""

    declared_bytes: int
    held_bytes: int


def is_safe(free_bytes: int, claims: Iterable[Demand]) -> bool:
    """Return whether all requests can complete, one after another, with the free bytes.

    Of several claims with the same declared size, only the one that lacks least is checked: once it completes, more
    bytes are free than any of the others lacks.
    """
    #: {declared size: (largest reservation, sum of reservations)}
    groups: dict[int, tuple[int, int]] = {}
    for whole, held in claims:
        most, total = groups.get(whole, (0, 0))
        groups[whole] = (max(most, held), total + held)
    while groups:
        able = [whole for whole, (most, _) in groups.items() if whole - most <= free_bytes]
        if not able:
            return False
        for whole in able:
            free_bytes += groups.pop(whole)[1]
    return True
