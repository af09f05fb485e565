"""Lineage: which earlier writes a conditional write followed.

A conditional write that was offered to owners more than once must take effect once. So its coordinator reads from the
version that stands now whether an earlier attempt took effect, and never guesses.
"""

from collections.abc import Collection
from enum import Enum
from typing import NamedTuple

from dynafs.core.causality.stamp import Stamp

#: Stamps that a lineage keeps. An attempt can be followed by fewer conditional writes than this before its coordinator
#: looks again, else its outcome is unknown.
STAMPS_MAX = 16


class Effect(Enum):
    """What a lineage shows about an attempt. HIDDEN: a blind write with a greater stamp came since, and hides whether
    the attempt was there. CUT: it is older than what the lineage keeps."""

    TAKEN = "taken"
    NOT_TAKEN = "not_taken"
    HIDDEN = "hidden"
    CUT = "cut"


class Lineage(NamedTuple):
    """The stamps of the versions that a conditional write followed, greatest first, back to the last blind write.

    floor: the stamp of that blind write; if is_cut, of the oldest version that is kept.
    """

    below: tuple[Stamp, ...]
    floor: Stamp
    is_cut: bool = False

    def effect(self, attempts: Collection[Stamp]) -> Effect:
        """Return whether a write took effect, given the stamps under which it was attempted."""
        if any(stamp in attempts for stamp in self.below):
            return Effect.TAKEN
        if self.floor <= min(attempts):
            return Effect.NOT_TAKEN
        return Effect.CUT if self.is_cut else Effect.HIDDEN


def lineage_above(stamp: Stamp, lineage: Lineage | None, stamps_max: int = STAMPS_MAX) -> Lineage:
    """Return the lineage of a version that follows the one with this stamp.

    lineage: the lineage of the earlier version, or None if that was a blind write.
    """
    if lineage is None:
        return Lineage((stamp,), stamp)
    stamps = (stamp, *lineage.below)
    if len(stamps) <= stamps_max:
        return lineage._replace(below=stamps)
    return Lineage(stamps[:stamps_max], stamps[stamps_max - 1], is_cut=True)
