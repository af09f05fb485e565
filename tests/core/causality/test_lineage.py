"""Lineages: what the version that stands shows about earlier attempts."""

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.causality.lineage import Effect, Lineage, lineage_above

pytestmark = pytest.mark.everyday


def at(time: int) -> Stamp:
    return Stamp(time, "n1")


def chain(*times: int, stamps_max: int = 4) -> Lineage:
    """Return the lineage above a blind write, the first time, and conditional ones."""
    lineage = None
    for time in times:
        lineage = lineage_above(at(time), lineage, stamps_max)
    assert lineage is not None
    return lineage


def test_attempt_below_the_version_took_effect() -> None:
    """It counts whichever of its stamps stands there, also as the blind write at the bottom."""
    assert chain(1, 3, 5).effect([at(3)]) is Effect.TAKEN
    assert chain(1, 3, 5).effect([at(2), at(5)]) is Effect.TAKEN
    assert chain(1, 3).effect([at(1)]) is Effect.TAKEN


def test_attempt_that_is_missing_did_not_take_effect() -> None:
    """Above the last blind write the lineage is complete."""
    assert chain(1, 3, 5).effect([at(2), at(4)]) is Effect.NOT_TAKEN


def test_what_lies_below_the_floor_is_uncertain() -> None:
    """A blind write hides what was there before; a long chain is cut."""
    assert chain(3, 5).effect([at(2)]) is Effect.HIDDEN
    long = chain(1, 2, 3, 4, 5, 6)
    assert long == Lineage((at(6), at(5), at(4), at(3)), at(3), is_cut=True)
    assert long.effect([at(2)]) is Effect.CUT
    assert lineage_above(at(7), long, 4).effect([at(3)]) is Effect.CUT
    assert lineage_above(at(8), None) == Lineage((at(8),), at(8))
