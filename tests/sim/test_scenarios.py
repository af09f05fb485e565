"""Scenarios hold, and so do the plans that once broke a promise."""

from pathlib import Path

import msgspec
import pytest

from dynafs.sim.plan import Plan
from dynafs.sim.run import run_plan
from dynafs.sim.scenarios import SCENARIOS, run_scenario

REGRESSIONS = sorted((Path(__file__).parent / "regressions").glob("*.json"))
#: Scenarios that simulate the hours in which much data moves, or none.
LONG = frozenset({
    "nearly-full-cluster-grows", "disks-replaced-one-after-the-other", "idle-cluster-writes-nothing",
    "idle-cluster-misses-a-member",
})  # fmt: skip
#: Left to `tools/dev test --all`: each takes several times as long as the usual half second.
SLOW = LONG | {
    "batches-of-deletes", "both-sides-of-a-partition-delete", "both-sides-of-a-partition-write",
    "bucket-deleted-while-written", "busy-cluster-delivers-hints", "busy-cluster-loses-a-member",
    "busy-cluster-repairs-an-absence", "busy-cluster-replaces-a-dead-node", "busy-node-gets-more-copies",
    "collection-overtakes-a-delete", "disk-fills-up-during-a-pull", "disk-that-fills-up",
    "distant-hints-and-walks-share-round-trips", "distant-nodes-settle-promises", "former-member-brings-nothing-back",
    "former-member-has-files-that-nobody-saw", "gateway-freezes-before-parts-are-committed",
    "hints-bring-back-what-was-missed", "more-deletes-than-every-cap", "moves-that-cross",
    "names-crowd-on-a-few-nodes", "stray-outlasts-the-grace-of-a-tombstone",
    "new-node-dies-during-recovery", "node-away-for-a-while", "nodes-join-while-clients-write",
    "old-files-replaced-while-deleted", "old-machine-is-started-to-rescue-files",
    "only-copy-is-at-a-fallback-below-promises", "operator-limits-a-pull-below-its-least-share",
    "operators-commit-at-once", "planned-restarts", "planned-restarts-of-five-nodes",
    "planned-restarts-under-one-busy-file", "removed-node-is-started-again", "rolled-back-owner-is-no-source",
    "same-contents-many-times", "shared-chunk-comes-back-by-read-repair", "shared-chunk-moves-to-new-owners",
    "snapshots-older-than-tombstones", "steady-load", "trees-find-what-was-missed", "upload-aborted-while-completed",
    "uploads-span-raising-copies", "versions-expire-on-time", "wiped-node-keeps-up-with-writes",
    "work-of-collection-follows-deletes", "zone-loses-power", "shared-disk-is-lost", "collectors-share-one-pass",
    "events-outlive-their-node", "event-of-a-client-that-left", "lifecycle-crashes-before-its-event",
    "page-is-written-while-taken-over", "dead-target-holds-up-nothing", "events-on-full-disks",
    "shared-stripe-loses-a-reference", "quick-target-stops-responding",
    "files-cross-a-lossy-link", "repair-crosses-a-thin-link", "coded-read-spares-the-link",
    "far-holder-holds-up-no-coded-upload", "straggler-outlasts-the-hints",
    "first-owner-loses-its-disk-during-a-slow-write",
    "patient-gateway-counts-a-disk-that-is-lost", "commit-of-an-intent-takes-minutes", "commit-outlasts-a-short-grace",
    "member-goes-out-and-returns", "holder-goes-out-and-returns", "full-disks-are-emptied-while-a-dead-node-leaves",
    "idle-node-writes-nothing", "idle-nodes-walk-together", "guessed-ring-has-the-same-version",
    "guessed-cluster-has-its-own-keys", "real-disk-returns-after-the-refill", "restored-majority-heals-itself",
    "both-sides-change-the-ring", "restored-majority-adds-versions", "restored-majority-rebuilds-after-a-ring-change",
}  # fmt: skip


@pytest.mark.parametrize("name", [pytest.param(one, marks=[pytest.mark.slow] * (one in SLOW)) for one in SCENARIOS])
def test_scenario_holds(name: str, effort: int) -> None:
    """The script and all checkers pass."""
    for seed in range(1 if name in LONG else effort):
        outcome = run_scenario(name, seed)
        assert not outcome.failure, f"tools/dev sim --scenario {name} --seed {seed} --trace: {outcome.failure}"


@pytest.mark.parametrize("path", REGRESSIONS, ids=lambda path: path.stem)
def test_regression_stays_fixed(path: Path) -> None:
    """A shrunk plan that once broke a promise passes."""
    outcome = run_plan(msgspec.json.decode(path.read_bytes(), type=Plan))
    assert not outcome.failure, f"tools/dev sim --plan {path} --trace: {outcome.failure}"
