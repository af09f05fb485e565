"""Every quorum policy for up to five replicas, against what sets of owners can overlap."""

from dataclasses import replace
from functools import cache
from itertools import combinations, product

import pytest

from dynafs.core.quorum import ALL_OWNERS, ANY_COPY, QuorumPolicy
from dynafs.errors import PolicyRefused

pytestmark = pytest.mark.everyday

MAJORITY = {1: 1, 2: 2, 3: 2, 4: 3, 5: 3}


@cache
def overlap(n, some, others):
    """Return whether any two sets of these sizes, out of n owners, have an owner in common."""
    return all(
        set(one) & set(other) for one in combinations(range(n), some) for other in combinations(range(n), others)
    )


def fewest_to_find(n, copies):
    return next(count for count in range(1, n + 1) if overlap(n, count, copies))


def policies(sizes=MAJORITY):
    """Yield every valid policy."""
    for n in sizes:
        for r, w, is_available in product(range(1, n + 1), range(1, n + 1), (False, True)):
            if is_available or overlap(n, r, w):
                yield QuorumPolicy(n, r, w, is_available)


def quorums_at(policy, n):
    return (policy.r, policy.w) if n == policy.n else (fewest_to_find(n, MAJORITY[n]), MAJORITY[n])


def refusal(call, *arguments):
    """Return the evidence of the error, or None if the call is accepted."""
    try:
        call(*arguments)
    except PolicyRefused as error:
        return error.evidence
    return None


def test_quorums_must_be_in_range_and_in_strong_mode_overlap():
    for n, r, w, is_available in product(MAJORITY, range(7), range(7), (False, True)):
        wrong = [name for name, value in (("r", r), ("w", w)) if value not in range(1, n + 1)]
        if wrong:
            expected = {"field": wrong[0], "n": n}
        elif is_available or overlap(n, r, w):
            expected = None
        else:
            expected = {"field": "r,w", "n": n, "r": r, "w": w}
        policy = QuorumPolicy(n, r, w, is_available)
        assert refusal(policy.check) == expected, policy
        if expected:
            assert refusal(policy.check_change, n, n) == expected


def test_changed_quorums_must_overlap_with_the_lowest_that_the_bucket_has_had():
    for policy in policies():
        n = policy.n
        for r_min, w_min in product(range(1, n + 1), repeat=2):
            pairs = {"r": (policy.r, w_min), "w": (r_min, policy.w)}
            missing = [name for name, (r, w) in pairs.items() if not overlap(n, max(r, MAJORITY[n]), w)]
            expected = {"field": missing[0], "n": n} if missing and not policy.is_available else None
            assert refusal(policy.check_change, r_min, w_min) == expected, (policy, r_min, w_min)


def test_numbers_apply_only_to_the_n_that_they_were_chosen_for():
    for policy, n in product(policies(), MAJORITY):
        assert policy.at(n) == QuorumPolicy(n, *quorums_at(policy, n), policy.is_available)
        assert policy.needed_at(n) == max(quorums_at(policy, n))


def test_numbers_of_a_request_hold_for_every_n_and_lower_only_available_quorums():
    asked = (None, 1, 2, ALL_OWNERS)
    for policy, r, w, n in product(policies([1, 3]), asked, asked, (1, 3, 4)):
        expected = []
        for own, wish in zip(quorums_at(policy, n), (r, w), strict=True):
            applies = wish is not None and (policy.is_available or wish > own)
            expected.append(min(wish, n) if applies else own)
        for request in (policy.asking(r, w), policy.asking(r=r).asking(w=w), policy.asking(w=w).asking(r=r)):
            assert request.at(n) == QuorumPolicy(n, *expected, policy.is_available), (policy, r, w)
    assert {ANY_COPY.at(n).readers for n in MAJORITY} == {1}


def test_client_may_ask_for_up_to_all_owners_and_in_strong_mode_for_no_fewer_than_the_bucket():
    asked = (None, *range(6))
    for policy, r, w, ring in product(policies([1, 3]), asked, asked, [(), (4,)]):
        (n,) = ring or (policy.n,)
        r_now, w_now = quorums_at(policy, n)
        lowest = (1, 1) if policy.is_available else (min(policy.r, r_now), min(policy.w, w_now))
        wishes = zip("rw", (r, w), lowest, strict=True)
        if wrong := [name for name, wish, least in wishes if wish not in (None, *range(least, n + 1))]:
            quorums = {} if policy.is_available else {"r": r_now, "w": w_now}
            assert refusal(policy.override, r, w, *ring) == {"field": wrong[0], "n": n, **quorums}
        else:
            assert policy.override(r, w, *ring).at(n) == policy.asking(r, w).at(n)


@pytest.mark.parametrize(("name", "advice"), [("r", "consistency=available"), ("w", "mb --available")])
def test_refusal_advises_available_mode_only_where_that_would_allow_the_number(name, advice):
    for value in (0, 1, 4):
        with pytest.raises(PolicyRefused) as caught:
            QuorumPolicy(3, 2, 2).override(**{"r": None, "w": None, name: value})
        assert (advice in str(caught.value)) == (value == 1)
        assert str(caught.value).endswith(f"not {value}") == (value != 1)


def test_strong_read_waits_for_a_majority_and_leaves_its_result_on_no_more():
    for policy in policies():
        n = policy.n
        readers = policy.r if policy.is_available else max(policy.r, MAJORITY[n])
        assert policy.readers == readers
        assert policy.for_reads == QuorumPolicy(n, readers, min(policy.w, MAJORITY[n]), policy.is_available)
        assert policy.asking(w=ALL_OWNERS).for_reads.at(7).w == 4


def test_read_before_a_stamp_reaches_a_second_node_if_there_is_one():
    for bucket in policies():
        for policy in (bucket, bucket.for_upkeep(staying=1)):
            suffices = policy.n == 1 or policy.readers >= 2
            assert policy.for_stamps == (policy if suffices else replace(policy, r=2, is_available=True))


def test_kinds_of_majorities():
    assert [one for one in policies() if one.is_least_majority] == [
        QuorumPolicy(n, MAJORITY[n], MAJORITY[n]) for n in (1, 3, 5)
    ]
    for policy in policies():
        assert policy.has_majorities == all(overlap(policy.n, count, count) for count in (policy.r, policy.w))


def test_upkeep_shrinks_to_the_owners_that_stay_but_finds_every_known_version():
    for bucket in policies([1, 2, 3, 4]):
        n = bucket.n
        for w_min, staying in product(range(n + 1), repeat=2):
            policy = replace(bucket, w_min=w_min)
            copies = min({bucket.w, w_min, MAJORITY[n]} - {0})
            sources = fewest_to_find(n, copies)
            assert (policy.copies_min, policy.sources) == (copies, sources)
            upkeep = policy.for_upkeep(staying)
            assert upkeep.readers == max(sources, min(staying, MAJORITY[n]))
            assert upkeep.w == (min(bucket.w, staying) or 1)


def test_writes_may_hide_unless_the_owners_that_must_be_present_include_a_copy():
    for policy, default, n in product(policies([1, 3, 4]), policies([3]), (3, 4)):
        _, w = quorums_at(policy, n)
        is_found = overlap(n, min(w, MAJORITY[n]), max(quorums_at(default, n)))
        assert policy.may_hide_writes(default, n) == (policy.is_available or not is_found), (policy, default, n)
