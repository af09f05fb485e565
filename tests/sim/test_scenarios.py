"""Scenarios, random plans, regressions, and planted bugs."""

from pathlib import Path

import msgspec
import pytest

from dynafs.sim.plan import Plan, draw_plan
from dynafs.sim.run import run_plan
from dynafs.sim.scenarios import SCENARIOS, run_scenario
from dynafs.sim.shrink import Shrinker
from dynafs.sim.sweep import sweep
from dynafs.sim.versions.plan import draw_versioned_plan
from tests.sim.mutants import PLANTS, planted

REGRESSIONS = sorted((Path(__file__).parent / "regressions").glob("*.json"))
#: {planted bug: the scenario that finds it}, for those that random plans seldom find
FOUND_BY = {
    "ack-before-fsync": "power-cut-after-compaction",
    "compressed-in-old-format": "compression-comes-to-rest",
    "headers-trusted": "damaged-header-hides-no-chunk",
    "removals-not-counted": "bit-rot-in-compressed-chunks",
    "frame-stored-as-plain": "power-cuts-during-compression",
    "commit-repeated": "duplicate-and-late-messages",
    "collected-on-silence": "abandoned-upload",
    "collected-without-grace": "upload-that-takes-very-long",
    "swept-in-every-run": "work-of-collection-follows-deletes",
    "release-not-queued": "work-of-collection-follows-deletes",
    "one-scan-per-run": "more-deletes-than-every-cap",
    "check-outlives-its-process": "more-deletes-than-every-cap",
    "check-undoes-release": "delete-overtakes-a-check",
    "queue-trusted-at-start": "releases-of-an-older-version",
    "client-context-trusted": "client-claims-what-it-never-read",
    "hash-not-verified": "bit-rot-on-one-copy",
    "range-not-verified": "bit-rot-under-ranges",
    "one-node-counted-twice": "write-quorum-lost-mid-write",
    "empty-disk-answers": "lost-disk",
    "positions-not-durable": "snapshot-is-restored",
    "log-trusted": "log-loses-confirmed-writes",
    "zombies-kept": "snapshots-older-than-tombstones",
    "last-copy-swept": "last-copies-are-on-snapshots",
    "fallback-counted-for-strong": "fallbacks-are-no-owners",
    "tombstone-reaped-on-silence": "node-away-for-a-while",
    "tombstone-reaped-early": "messages-later-than-the-delete",
    "last-reference-alone": "shared-chunk-comes-back-by-read-repair",
    "vote-forgotten": "voters-lose-their-power",
    "minority-decides": "operators-commit-at-once",
    "source-removed-unsynced": "power-cut-after-compaction",
    "new-owners-read-early": "all-owners-are-replaced",
    "old-owners-not-written": "change-is-given-up",
    "switched-before-pulled": "all-owners-are-replaced",
    "former-members-trusted": "removed-node-is-started-again",
    "votes-not-renewed": "two-disks-lost-at-once",
    "abstainers-make-a-majority": "only-witness-of-a-decision-is-down",
    "founded-at-once": "survivor-is-slow-to-connect",
    "recovered-from-owners-only": "majority-lost-during-a-change",
    "promises-not-settled": "promise-from-before-the-ring-changes",
    "promises-of-old-owners": "promise-while-the-ring-changes",
    "old-version-accepted": "all-owners-are-replaced",
    "chunks-not-pulled": "all-owners-are-replaced",
    "empty-disk-votes": "voter-loses-its-disk",
    "read-without-repair": "half-written-is-read",
    "hedges-without-budget": "every-replica-slow",
    "condition-checked-before-write": "conditional-writes",
    "promise-ignored": "conditional-writes",
    "decision-absorbed": "coordinators-that-compete",
    "outcome-guessed": "slow-write-is-read-and-replaced",
    "refusal-unsettled": "coordinators-that-compete",
    "refusal-out-of-date": "conditional-writes",
    "repeated-at-once": "first-attempt-arrives-last",
    "copied-below-promise": "copy-arrives-between-promise-and-write",
    "promises-lost-with-disk": "promise-lost-with-the-disk",
    "writes-not-awaited": "bucket-deleted-while-written",
    "bucket-deleted-with-files": "bucket-deleted-while-written",
    "hint-removed-before-ack": "hints-bring-back-what-was-missed",
    "batch-done-before-durable": "power-fails-when-a-pull-is-reported",
    "failed-move-counted": "disk-fills-up-during-a-pull",
    "dead-reference-outlasts-scan": "stray-chunk-with-a-dead-reference",
    "one-source-asked": "source-dies-during-a-pull",
    "clients-of-sources-ignored": "refill-gives-way-to-clients-of-a-source",
    "trees-compared-throughout-refill": "anti-entropy-rests-during-a-slow-refill",
    "end-of-refill-missed": "anti-entropy-rests-during-a-slow-refill",
    "wiped-owner-left-behind": "wiped-node-keeps-up-with-writes",
    "older-version-acked": "coordinator-is-behind",
    "replaced-version-denied": "slow-write-is-read-and-replaced",
    "promise-taken-for-newer": "slow-blind-write",
    "silence-taken-for-newer": "slow-write-is-read-and-replaced",
    "unread-stamp-trusted": "coordinator-is-behind",
    "repaired-below-newer": "slow-write-is-read-before-a-newer-one",
    "one-round-in-every-bucket": "write-that-one-owner-has",
    "clock-not-checked": "clock-jumps-ahead",
    "listed-by-one-owner": "bucket-deleted-while-written",
    "upload-completed-twice": "upload-completed-again",
    "copy-without-references": "copy-while-the-ring-changes",
    "overwrite-adds-a-sibling": "overwrite-without-a-context",
    "replaced-file-expires": "old-files-replaced-while-deleted",
    "expired-by-unchecked-clock": "clock-ahead-deletes-nothing",
    "rows-not-looked-up": "trees-repair-old-versions",
    "marker-is-no-zombie": "removed-marker-is-on-a-snapshot",
    "rows-not-recounted": "recovery-loses-a-head",
    "days-counted-from-creation": "versions-expire-on-time",
    "once-promoted-version-expires": "versions-change-after-they-are-judged",
    "empty-founder-answers": "founder-is-lost-after-copies-are-raised",
    "old-numbers-kept": "copies-are-raised-twice",
    "numbers-fixed-at-start": "uploads-span-raising-copies",
    "sources-by-new-ring": "only-holder-is-down-while-copies-are-raised",
    "last-step-by-new-r": "lone-reader-misses-raising-copies",
    "own-records-not-pulled": "uploads-span-raising-copies",
    "parts-deleted-before-upload": "upload-aborted-while-completed",
    "version-not-archived": "null-version-is-replaced",
    "null-version-kept": "null-version-is-replaced",
    "successor-not-promoted": "null-version-is-replaced",
    "note-dropped": "owners-compete-for-a-history",
    "note-ignored": "owner-stalls-in-every-step-of-a-change",
    "row-overwritten-late": "owner-stalls-in-every-step-of-a-change",
    "unsettled-head-trusted": "purge-reaches-one-owner",
    "default-retention-skipped": "locks-outlast-a-wrong-clock",
    "legal-hold-ignored": "locks-outlast-a-wrong-clock",
    "compliance-bypassed": "locks-outlast-a-wrong-clock",
    "retention-shortened": "locks-outlast-a-wrong-clock",
    "lock-ended-by-one-clock": "locks-outlast-a-wrong-clock",
    "marker-reaped": "locks-outlast-a-wrong-clock",
    "batch-not-confirmed": "batch-at-an-owner-that-missed-writes",
    "batch-acked-in-part": "batch-meets-a-conditional-write",
    "batch-acked-before-fsync": "power-cut-after-a-batch",
    "commits-not-drained": "slow-write-spans-enabling-versioning",
    "floor-forgotten": "failed-write-surfaces-in-a-versioned-bucket",
    "promoted-version-expires": "old-versions-expire",
    "noncurrent-chunks-collected": "versions-move-to-new-owners",
    "point-in-time-ignored": "restore-is-interrupted-and-undone",
}
#: Scenarios that simulate the hours in which much data moves.
LONG = frozenset({"nearly-full-cluster-grows", "disks-replaced-one-after-the-other"})


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario_holds(name: str, effort: int) -> None:
    """The script and all checkers pass."""
    for seed in range(1 if name in LONG else effort):
        outcome = run_scenario(name, seed)
        assert not outcome.failure, f"tools/dev sim --scenario {name} --seed {seed} --trace: {outcome.failure}"


@pytest.mark.timeout(900)
def test_random_plans_hold(effort: int) -> None:
    """A few seeds pass; `tools/dev sim --seeds 2000` runs more."""
    found = sweep(range(8 * effort))
    assert found.failed is None, f"tools/dev sim --seed {found.failed[0]} --trace: {found.failed[1].failure}"
    assert found.seeds == 8 * effort
    print(f"{found.speed:.0f} virtual seconds a second on each core")


def test_versioned_plan_holds_and_gets_work_done() -> None:
    """`tools/dev sim --versions --seeds 1000` runs more."""
    outcome = run_plan(draw_versioned_plan(17))
    assert not outcome.failure, f"tools/dev sim --versions --seed 17 --trace: {outcome.failure}"
    assert {"switch done", "put done", "purge done", "purge version_locked", "get id done"} <= set(outcome.counts)


@pytest.mark.parametrize("path", REGRESSIONS, ids=lambda path: path.stem)
def test_regression_stays_fixed(path: Path) -> None:
    """A shrunk plan that once broke a promise passes."""
    outcome = run_plan(msgspec.json.decode(path.read_bytes(), type=Plan))
    assert not outcome.failure, f"tools/dev sim --plan {path} --trace: {outcome.failure}"


@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", PLANTS)
def test_planted_bug_is_found(name: str) -> None:
    """Two hundred seeds find the bug; a rare one is found by its scenario."""
    scenario = FOUND_BY.get(name)
    # Most are found at once, which takes less time than starting processes.
    with planted(name):
        if scenario is None:
            is_found = any(run_plan(draw_plan(seed)).failure for seed in range(3))
        else:
            is_found = any(run_scenario(scenario, seed).failure for seed in range(70))
    if is_found:
        return
    found = sweep(range(200), scenario, plant=name)
    assert found.failed is not None
    print(f"found by seed {found.failed[0]}: {found.failed[1].failure}")


def test_missing_copies_are_noticed_before_repair_makes_them() -> None:
    with planted("chunks-not-pulled"):
        assert run_scenario("power-cut-in-every-step-of-raising-copies", 1).checker == "copies"


def test_failing_plan_is_made_smaller() -> None:
    """The smaller plan still fails, and has less of everything."""
    name = "stamp-not-raised"
    with planted(name):
        # A bug that needs a fault to show survives few cuts, and sixty runs of a whole plan take ten minutes.
        plans = (one for one in map(draw_plan, range(200)) if not one.faults)
        plan, checker = next((one, outcome.checker) for one in plans if (outcome := run_plan(one)).failure)
        smaller = Shrinker(lambda one: run_plan(one).checker == checker, runs_max=60).shrink(plan)
        assert run_plan(smaller).checker == checker
    assert sum(smaller.size) < sum(plan.size) / 2
    assert not run_plan(smaller).failure
