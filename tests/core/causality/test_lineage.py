"""Lineages: what the version that stands shows about earlier attempts."""

from itertools import combinations_with_replacement, product

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.causality.lineage import Effect, Lineage, lineage_above

pytestmark = pytest.mark.everyday

STAMPS = [Stamp(time, "n1") for time in range(11)]


def test_effect_is_certain_back_to_the_blind_write_or_the_oldest_stamp_that_is_kept():
    for length, stamps_max in product(range(1, 6), range(1, 5)):
        # The first write is blind. The stamps between the writes are attempts that failed.
        writes = STAMPS[1::2][:length]
        lineage = None
        for stamp in writes:
            lineage = lineage_above(stamp, lineage, stamps_max)
        kept = writes[-stamps_max:]
        assert lineage == Lineage(tuple(reversed(kept)), kept[0], is_cut=kept != writes)
        for attempts in combinations_with_replacement(STAMPS, 2):
            if set(attempts) & set(kept):
                expected = Effect.TAKEN
            elif all(stamp > kept[0] for stamp in attempts):
                expected = Effect.NOT_TAKEN
            else:
                expected = Effect.HIDDEN if kept == writes else Effect.CUT
            assert lineage.effect(attempts) is expected, (lineage, attempts)


def test_no_attempt_took_effect_before_the_first_version_of_an_object():
    lineage = Lineage((), min(STAMPS))
    assert {lineage.effect([stamp]) for stamp in STAMPS} == {Effect.NOT_TAKEN}
