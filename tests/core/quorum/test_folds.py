"""The quorum folds, tested exhaustively."""

import itertools

import pytest

from dynafs.core.causality import Stamp
from dynafs.core.files import Record, Version, VersionKind
from dynafs.core.files.version import EMPTY
from dynafs.core.quorum import QuorumPolicy, ReadFold, Verdict, WriteFold
from dynafs.errors import PolicyRefused

pytestmark = pytest.mark.everyday

NODES = [f"n{i}" for i in range(5)]


def naive(successes: int, failures: int, n: int, needed: int) -> Verdict:
    if successes >= needed:
        return Verdict.MET
    return Verdict.LOST if n - failures < needed else Verdict.PENDING


@pytest.mark.parametrize("n", range(1, 6))
def test_write_verdict_is_right_after_every_reply_in_every_order(n: int) -> None:
    """For every n, w, order and outcome the verdict follows the definition and is final."""
    for w in range(1, n + 1):
        for order in itertools.permutations(NODES[:n]):
            for outcomes in itertools.product((True, False), repeat=n):
                fold, decided = WriteFold(w, NODES[:n]), None
                good = bad = 0
                for node, is_good in zip(order, outcomes, strict=True):
                    if is_good:
                        fold.add_ack(node)
                        fold.add_ack(node)
                        fold.add_failure(node, "late")
                        good += 1
                    else:
                        fold.add_failure(node, "down")
                        fold.add_failure(node, "down")
                        fold.add_ack(node)
                        bad += 1
                    verdict = fold.verdict
                    assert verdict is naive(good, bad, n, w)
                    assert decided in (None, verdict)
                    decided = verdict if verdict is not Verdict.PENDING else decided
                assert fold.is_settled


@pytest.mark.parametrize("n", range(1, 6))
def test_read_verdict_is_right_after_every_reply(n: int) -> None:
    """A read is MET at r replies and LOST when it can no longer reach r."""
    for r in range(1, n + 1):
        for outcomes in itertools.product((True, False), repeat=n):
            fold = ReadFold(r, NODES[:n])
            for count, (node, is_good) in enumerate(zip(NODES, outcomes, strict=False), 1):
                if is_good:
                    fold.add_digest(node, b"x")
                    fold.add_failure(node, "late")
                else:
                    fold.add_failure(node, "down")
                    fold.add_digest(node, b"x")
                good = sum(outcomes[:count])
                assert fold.verdict is naive(good, count - good, n, r)


SETS = [
    (["n0", "n1", "n2"], ["n2", "n3", "n4"]),
    (["n0", "n1"], ["n2", "n3"]),
    (["n0", "n1", "n2"], ["n0", "n1", "n3"]),
]


@pytest.mark.parametrize("sets", SETS)
def test_write_to_two_sets_needs_both(sets: tuple[list[str], list[str]]) -> None:
    """While a ring changes, w of the old and w of the new owners confirm; a node in both sets counts in both."""
    nodes = list(dict.fromkeys([*sets[0], *sets[1]]))
    for w in (1, 2):
        for order in itertools.permutations(nodes):
            for outcomes in itertools.product((True, False), repeat=len(nodes)):
                fold, good, bad = WriteFold(w, *sets), set(), set()
                for node, is_good in zip(order, outcomes, strict=True):
                    fold.add_ack(node) if is_good else fold.add_failure(node, "down")
                    (good if is_good else bad).add(node)
                    verdicts = {naive(len(good & set(one)), len(bad & set(one)), len(one), w) for one in sets}
                    expected = next(v for v in (Verdict.LOST, Verdict.PENDING, Verdict.MET) if v in verdicts)
                    assert fold.verdict is expected


@pytest.mark.parametrize("sets", SETS)
def test_read_waits_for_the_other_set(sets: tuple[list[str], list[str]]) -> None:
    """A read needs r replies of one set and `needed_also` of the other."""
    nodes = list(dict.fromkeys([*sets[0], *sets[1]]))
    for order in itertools.permutations(nodes):
        for outcomes in itertools.product((True, False), repeat=len(nodes)):
            fold, good, bad = ReadFold(2, sets[0], sets[1], 1), set(), set()
            for node, is_good in zip(order, outcomes, strict=True):
                fold.add_digest(node, b"x") if is_good else fold.add_failure(node, "down")
                (good if is_good else bad).add(node)
                verdicts = {
                    naive(len(good & set(one)), len(bad & set(one)), len(one), n)
                    for one, n in zip(sets, (2, 1), strict=True)
                }
                assert fold.verdict is next(v for v in (Verdict.LOST, Verdict.PENDING, Verdict.MET) if v in verdicts)


def record(*times: int) -> Record:
    merged = EMPTY
    for time in times:
        merged = merged.write(Version(Stamp(time, "a"), VersionKind.FILE))
    return merged


def test_read_asks_for_each_differing_record_once_and_plans_the_repair() -> None:
    """The plan lists the up_to_date and the stale owners, and its record is the merge of all."""
    old, new = record(1), record(1, 2)
    fold = ReadFold(2, NODES[:4])
    fold.add_record("n0", b"old", old)
    fold.add_digest("n1", b"new")
    fold.add_digest("n2", b"new")
    fold.add_digest("n3", b"")
    assert not fold.agrees
    assert fold.wanted_records() == ("n1",)
    fold.add_record("n1", b"new", new)
    plan = fold.plan()
    assert plan.record == new
    assert set(plan.up_to_date) == {"n1", "n2"}
    assert set(plan.stale) == {"n0", "n3"}


def test_read_of_absence_has_nothing_to_repair() -> None:
    """If no owner has a record, the result is the empty record."""
    fold = ReadFold(2, NODES[:3])
    fold.add_digest("n0", b"")
    fold.add_digest("n1", b"")
    assert fold.agrees
    assert fold.plan().record == EMPTY
    assert fold.plan().stale == ()


def test_retracted_answer_counts_as_failure() -> None:
    """An owner that sent a digest but fails to send the record does not count towards r."""
    fold = ReadFold(2, NODES[:2])
    fold.add_digest("n0", b"x")
    fold.add_digest("n1", b"y")
    fold.retract("n1", "peer_timeout")
    assert fold.verdict is Verdict.LOST


@pytest.mark.parametrize(("n", "r", "w"), [(3, 1, 2), (3, 2, 1), (3, 0, 3), (3, 4, 1), (1, 1, 0)])
def test_policy_without_overlap_is_refused(n: int, r: int, w: int) -> None:
    """r and w must be 1 to n, and r + w greater than n."""
    with pytest.raises(PolicyRefused):
        QuorumPolicy(n, r, w).check()


def test_policy_override_may_only_ask_for_more_than_the_bucket() -> None:
    """Every request's r must overlap the w of every other request, so neither may be lowered."""
    policy = QuorumPolicy(3, 2, 2)
    assert policy.override(3, None) == QuorumPolicy(3, 3, 2)
    for r, w in ((1, 3), (3, 1), (1, None), (None, 1), (4, None)):
        with pytest.raises(PolicyRefused):
            policy.override(r, w)
    for r, w in ((1, None), (None, 1), (2, 2)):
        # Each overlaps with the bucket's own 3, but a read with r=1 and a write with w=1 would not with each other.
        with pytest.raises(PolicyRefused):
            QuorumPolicy(3, 3, 3).override(r, w)


@pytest.mark.parametrize("sets", [[("a", "b", "c")], [("a", "b", "c"), ("a", "b", "d")]])
def test_each_fallback_counts_once_in_place_of_an_owner(sets) -> None:
    fold = WriteFold(2, *sets)
    fold.add_failure("a", "down")
    fold.add_target("spare")
    fold.add_ack("spare")
    for settled in ("spare", "a"):
        fold.add_target(settled)
        fold.add_ack(settled)
    assert fold.verdict is Verdict.PENDING
    fold.add_ack("b")
    assert fold.verdict is Verdict.MET
