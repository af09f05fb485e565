"""The model of erasure coding: no history breaks a guarantee, and every broken rule shows."""

from collections import Counter

import pytest

from tests.sim.mutants.coding_plants import CODING_PLANTS
from tests.suites.model.erasure.run import PLANTS, violation

#: {plant: (a seed that finds it, what it breaks)}, from `tools/dev sim erasure --plant NAME`
FOUND_BY = {
    "ack-at-five-slots": (4, "a chunk would not survive a zone"),
    "three-slots-in-a-zone": (0, "a chunk would not survive a zone"),
    "write-one-table": (2, "a chunk would not survive a zone"),
    "no-fence": (0, "a chunk would not survive a zone"),
    "no-whole-fallback": (2, "a write failed with one zone down"),
    "convert-at-five-slots": (0, "a chunk would not survive a zone"),
    "convert-drops-all-references": (28, "a chunk would not survive a zone"),
    "owners-resend-copies": (2, "at rest, other pieces than the slots are stored"),
    "scan-by-full-id": (51, "a chunk would not survive a zone"),
    "copy-without-fragment-references": (5, "a listed chunk is lost"),
    "copy-excuses-down-holder": (389, "a chunk would not survive a zone"),
    "handoff-by-old-ring": (3, "a chunk would not survive a zone"),
    "switch-without-one": (1, "a chunk would not survive a zone"),
    "fill-only-copies": (1, "a chunk would not survive a zone"),
    "fill-gives-up": (153, "a chunk would not survive a zone"),
    "refill-without-wait": (49, "a chunk would not survive a zone"),
    "read-no-second-look": (27, "a read failed with one zone down"),
    "read-by-old-ring": (60, "a read failed with one zone down"),
}


def test_no_history_breaks_a_guarantee(effort: int) -> None:
    seen = Counter()
    for seed in range(28 * effort):
        assert not violation(seed, seen), f"tools/dev sim erasure --first {seed} --seeds 1"
    assert all(seen[one] for one in ("coded writes", "copies converted", "pieces rebuilt", "ring changes"))


@pytest.mark.parametrize("plant", PLANTS)
def test_broken_rule_is_found(plant: str) -> None:
    seed, broken = FOUND_BY[plant]
    assert not violation(seed, Counter(), mix=PLANTS[plant])
    assert violation(seed, Counter(), plant) == broken


def test_simulator_plants_each_bug_of_the_model() -> None:
    assert set(PLANTS) <= set(CODING_PLANTS)
