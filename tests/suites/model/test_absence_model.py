"""The model of absent members: no history breaks a guarantee, and every broken rule shows."""

from collections import Counter

import pytest

from tests.suites.model.absence.plots import PLANTS
from tests.suites.model.absence.run import plot_of, violation

pytestmark = pytest.mark.everyday

#: {plant: (a seed that finds it, what it breaks)}, from `tools/dev sim absence --plant NAME`
FOUND_BY = {
    "no-fence": (344, "a write ignored a setting"),
    "take-writes-from-out": (2, "a write ignored a setting"),
    "take-copies-from-away": (472, "a version has no chunks"),
    "read-from-returning": (6, "a version has no chunks"),
    "limits-ignore-returning": (71, "a return or a refill does not end"),
    "floor-by-clocks-alone": (2106, "a locked version is replaced"),
    "collect-without-repair": (14, "an acknowledged write is lost"),
    "switch-without-repair": (2, "an acknowledged write is lost"),
    "delete-while-returning": (1, "a file of a deleted bucket is back"),
    "drop-claimed": (14, "a version has no chunks"),
    "reap-while-away": (317, "an acknowledged write is lost"),
    "refill-skips-out-owner": (45, "an acknowledged write is lost"),
    "expire-weak-references": (6, "an acknowledged write is lost"),
    "switch-weak-bucket": (198, "an acknowledged write is lost"),
    "delete-weak-bucket": (23, "an acknowledged write is lost"),
    "no-returning": (1, "a version has no chunks"),
    "returning-is-not-required": (211, "an acknowledged write is lost"),
    "keep-caches": (10, "a write to a deleted bucket is acknowledged"),
    "drop-caches-early": (3, "a write to a deleted bucket is acknowledged"),
    "keep-commits": (124, "a write ignored a setting"),
    "no-review": (8, "a version has no chunks"),
    "ignore-promises": (69, "a conditional write missed a version"),
    "judge-marked-bucket": (2, "a file of a deleted bucket is back"),
    "no-bucket-veto": (2, "a file of a deleted bucket is back"),
    "bucket-veto-without-skew": (0, "an acknowledged write is lost"),
    "veto-tombstones": (7, "an acknowledged write is lost"),
    "no-history-veto": (15, "a write ignored a setting"),
    "history-veto-by-floor": (19, "a write ignored a setting"),
    "history-veto-near-floor": (3, "an acknowledged write is lost"),
    "no-hint-veto": (1011, "a conditional write missed a version"),
    "no-chunk-veto": (19, "a version has no chunks"),
    "no-chunk-veto-if-weak": (3, "a version has no chunks"),
    "replace-from-one-owner+collect-without-repair": (14, "an acknowledged write is lost"),
    "excuse-nobody": (4, "a return or a refill does not end"),
    "withdraw-without-comparing": (4648, "an acknowledged write is lost"),
    "in-before-copies-arrive": (1, "a version has no chunks"),
    "in-after-out-again": (1, "a version has no chunks"),
    "no-review-after-rollback": (1, "a version has no chunks"),
}


def test_no_history_breaks_a_guarantee(effort: int) -> None:
    seen = Counter()
    for seed in range(600 * effort):
        assert not violation(seed, seen, plot=plot_of(seed)), f"tools/dev sim absence --first {seed} --seeds 1"
    during = (f"{one} during an absence" for one in ("writes", "collected", "switches", "buckets deleted"))
    assert all(seen[one] for one in (*during, "admitted", "vetoed", "out again", "reaped", "refills", "rebuilds"))


@pytest.mark.parametrize("plant", PLANTS)
def test_broken_rule_is_found(plant: str) -> None:
    seed, broken = FOUND_BY[plant]
    assert not violation(seed, Counter(), plot=PLANTS[plant])
    assert violation(seed, Counter(), plant, PLANTS[plant]) == broken
