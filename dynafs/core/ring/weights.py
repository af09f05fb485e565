"""Weights that follow the sizes of disks.

Rule: a ring has no fixed unit of weight. Its scale is the median weight per byte of its members, so that a few weights
that were set by hand do not shift it. Sizes that are about equal get equal weights: disks that are sold as one size
differ slightly, and that is no reason to move data.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from statistics import median_low
from typing import NamedTuple

from dynafs.core.ring.names import WEIGHT_MAX, WEIGHT_MIN
from dynafs.core.ring.ring import Member

#: Sizes or weights that differ by at most this share count as equal.
TOLERANCE = 0.05

#: {node: the bytes that its weight stands for}, without nodes whose size is unknown.
Sizes = Mapping[str, float]


class FileSystem(NamedTuple):
    """The file system on which a node stores its chunks. Nodes that share it report the same id."""

    id: str
    size_bytes: int


def is_about(one: float, other: float) -> bool:
    """Return whether two sizes or weights count as equal."""
    return math.isclose(one, other, rel_tol=TOLERANCE)


def sizes_of(members: Sequence[Member], file_systems: Mapping[str, FileSystem]) -> Sizes:
    """Return the sizes of some members.

    Members on one file system divide its size, unless they name the same disk. In that case, placement divides the
    share of their mean weight (`ring.shares`).
    """
    known = [(one, file_systems[one.node]) for one in members if one.node in file_systems]
    on_disk = Counter(one.disk_id for one, _ in known)
    on_both = Counter((system.id, one.disk_id) for one, system in known)
    disks = Counter(system_id for system_id, _ in on_both)
    return {
        one.node: system.size_bytes / disks[system.id] * on_disk[one.disk_id] / on_both[system.id, one.disk_id]
        for one, system in known
    }


def newcomer_weight(newcomer: Member, members: Sequence[Member], sizes: Sizes) -> float:
    """Return the weight for a node that joins these members.

    It gets the weight of others of its size, preferably on its machine. Where sizes are unknown, all count as equal.
    """
    known = [one for one in members if one.node in sizes]
    if newcomer.node in sizes and known:
        members = [one for one in known if is_about(sizes[one.node], sizes[newcomer.node])]
        if not members:
            return _rounded(_scale(known, sizes) * sizes[newcomer.node])
    neighbours = [one for one in members if one.machine and one.machine == newcomer.machine]
    weights = [one.weight for one in neighbours[:1] or members]
    # The default weight breaks a tie.
    return median_low(weights if len(weights) % 2 else [*weights, 1.0])


def successor_weight(successor: Member, former: Member, members: Sequence[Member], sizes: Sizes) -> float:
    """Return the weight for a node that replaces a member: the same, unless their sizes differ.

    A dead member's size is unknown, and counts as equal if the sizes of all others are equal.
    """
    compared = [former] if former.node in sizes else [one for one in members if one.node in sizes]
    if successor.node not in sizes or all(is_about(sizes[one.node], sizes[successor.node]) for one in compared):
        return former.weight
    return newcomer_weight(successor, [one for one in members if one != former] or members, sizes)


def weights_by_size(members: Sequence[Member], sizes: Sizes) -> dict[str, float]:
    """Return {node: new weight} for the members whose weights do not follow their sizes."""
    known = [one for one in members if one.node in sizes]
    if not known:
        return {}
    scale = _scale(known, sizes)
    due = {one: _rounded(scale * sizes[one.node]) for one in known}
    return {one.node: weight for one, weight in due.items() if not is_about(one.weight, weight)}


def _scale(members: Sequence[Member], sizes: Sizes) -> float:
    return median_low(one.weight / sizes[one.node] for one in members)


def _rounded(weight: float) -> float:
    return min(max(float(f"{weight:.3g}"), WEIGHT_MIN), WEIGHT_MAX)
