"""Quorum policies."""

import pytest

from dynafs.core.quorum import ALL_OWNERS, QuorumPolicy
from dynafs.errors import PolicyRefused

pytestmark = pytest.mark.everyday


def test_available_quorums_need_not_overlap_and_may_be_lowered() -> None:
    """R and W may be as low as 1, but not above the number of copies."""
    policy = QuorumPolicy(3, 1, 1, is_available=True)
    policy.check()
    assert QuorumPolicy(3, 2, 2, is_available=True).override(1, None).r == 1
    with pytest.raises(PolicyRefused):
        policy.override(4, None)


def test_a_read_before_a_stamp_includes_another_owner_if_the_write_needs_one() -> None:
    """An owner that is read rejects a clock far ahead; the read of the own record alone would not notice it."""
    assert QuorumPolicy(3, 1, 3).for_stamps.readers == 2
    assert QuorumPolicy(2, 2, 2).for_upkeep(staying=1).for_stamps.readers == 2
    assert QuorumPolicy(3, 3, 1).for_stamps.readers == 3
    assert QuorumPolicy(1, 1, 1).for_stamps.readers == 1


def test_numbers_apply_to_the_n_that_they_were_chosen_for() -> None:
    policy = QuorumPolicy(3, 1, 3)
    assert [(policy.at(n).r, policy.at(n).w) for n in range(1, 6)] == [(1, 1), (1, 2), (1, 3), (2, 3), (3, 3)]


def test_numbers_of_a_request_follow_a_raised_n() -> None:
    strong, available = QuorumPolicy(1, 1, 1), QuorumPolicy(1, 1, 1, is_available=True)
    assert strong.override(1, 3, n=3).at(3) == QuorumPolicy(3, 2, 3)
    assert strong.override(1, 3, n=3).at(1) == strong
    assert strong.asking(w=ALL_OWNERS).at(5).w == 5
    assert available.override(1, None, n=3).at(3) == QuorumPolicy(3, 1, 2, is_available=True)
    with pytest.raises(PolicyRefused, match="to 3"):
        strong.override(4, None, n=3)
