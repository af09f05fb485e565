"""Which side of a fork prevails, row by row of the table in docs/internals/forks.md."""

from dataclasses import replace

import pytest

from dynafs.core.ring.descent import mark_of
from dynafs.core.ring.merge import is_guess, prevailing
from dynafs.core.ring.recovery import VERSION_JUMP
from dynafs.core.ring.transition import RingState
from tests.support.rings import decided, members_of, ring_of, setting

pytestmark = pytest.mark.everyday

FOUNDED = RingState.first(ring_of("abc bcd"))


def layout(weight):
    """Return a step to a ring of the next epoch. Weight 1 gives the layout of the founding."""

    def step(state):
        ring = replace(state.ring, epoch=state.epoch_max + 1, members=members_of("abcd", weights=(weight, 1, 1, 1)))
        return replace(state.renewed(), ring=ring, epoch_max=ring.epoch)

    return step


def recovery(state):
    return replace(state, version=state.version + VERSION_JUMP)


def side(*steps):
    return decided(FOUNDED, *steps)


def guess(*steps):
    return decided(FOUNDED, *steps, unmet=("d",))


def unlisted(state):
    return replace(state, descent=())


IDLE = setting()
POLICIES = setting(has_policies=True)
#: {case: (the side that prevails, the other one)}
DECIDED = {
    "over a guess as founded": (side(layout(2)), guess(IDLE, IDLE)),
    "over a guess with a higher epoch": (side(IDLE), guess(layout(1), layout(1))),
    "over a guess with a former layout": (side(layout(2), layout(3)), guess(layout(2))),
    "over a recovered guess": (side(IDLE), guess(recovery)),
    "recovery over a change": (side(recovery, layout(2)), side(layout(3))),
    "recovery over a later layout": (side(layout(2), recovery), side(layout(2), layout(3))),
    "recovery over a higher epoch": (side(recovery), side(layout(1))),
    "recovery without a shared ancestor": (unlisted(side(recovery, layout(2))), unlisted(side(layout(3)))),
    "second recovery": (side(recovery, recovery, layout(2)), side(recovery, layout(3))),
    "higher epoch over a higher version": (side(layout(1)), side(IDLE, IDLE, IDLE)),
    "higher version": (side(POLICIES, IDLE), side(IDLE)),
    "higher epoch after a shared recovery": (side(recovery, layout(1)), side(recovery, IDLE, IDLE)),
    "change of the other's layout": (side(layout(2), layout(3)), side(layout(2), IDLE, layout(2), layout(2))),
    "change of the first ring": (unlisted(side(layout(2))), unlisted(side(IDLE, IDLE))),
    "change of the first layout": (unlisted(side(layout(2))), side(layout(1), layout(1))),
}
UNDECIDED = {
    "a guess with a layout of its own": (side(IDLE), guess(layout(2))),
    "a guess beside a recovery": (side(recovery), guess(layout(2))),
    "two recoveries": (side(recovery, layout(2)), side(IDLE, recovery)),
    "two recoveries to one layout": (side(recovery), side(IDLE, recovery)),
    "two changes": (side(layout(2)), side(layout(3))),
    "two changes after a shared recovery": (side(recovery, layout(2)), side(recovery, layout(3))),
    "two changes after an unlisted recovery": (
        unlisted(side(recovery, layout(2))),
        unlisted(side(recovery, layout(3))),
    ),
    "each has had the other's layout": (side(layout(2), layout(3)), side(layout(3), layout(2))),
    "the first layout is not known": (unlisted(side(layout(2))), decided(unlisted(side(layout(1))), IDLE)),
}


@pytest.mark.parametrize("case", DECIDED)
def test_same_side_prevails_whichever_node_compares_them(case):
    winner, loser = DECIDED[case]
    assert prevailing(winner, loser) is winner
    assert prevailing(loser, winner) is winner


@pytest.mark.parametrize("case", UNDECIDED)
def test_operator_has_to_choose(case):
    one, other = UNDECIDED[case]
    assert prevailing(one, other) is None
    assert prevailing(other, one) is None


def test_marks_break_a_tie():
    loser, winner = sorted((side(IDLE), side(POLICIES)), key=mark_of)
    assert prevailing(winner, loser) is prevailing(loser, winner) is winner


@pytest.mark.parametrize(
    ("unmet", "beside", "expected"),
    [("a", "", True), ("ab", "a", True), ("", "", False), ("a", "a", False), ("", "a", False), ("ab", "c", False)],
)
def test_side_is_a_guess_if_the_other_has_met_the_same_founders_and_more(unmet, beside, expected):
    assert is_guess(replace(FOUNDED, unmet=tuple(unmet)), replace(FOUNDED, unmet=tuple(beside))) is expected
