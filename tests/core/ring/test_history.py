"""The history of ring changes."""

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.history import PASTS_MAX, Past, differences, extended
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.transition import RingState
from tests.support.rings import ring_of

pytestmark = pytest.mark.everyday

FOUNDED = RingState.first(place(tuple(Member(f"n{i}", "z", 1.0) for i in range(1, 5)), 16, 3))


def moving(state: RingState, *changes: Change) -> RingState:
    plan = make_plan(state.ring, changes, state.epoch_max + 1)
    return state.moving_to(plan.after)


def test_history_lists_rings_and_their_changes() -> None:
    """Each ring has one entry with its outcome, whatever states lie between."""
    history: tuple[Past, ...] = ()
    one = moving(FOUNDED, Change("join", "n5", zone="z"), Change("weight", "n1", weight=2.0))
    two = one.advanced().advanced()
    three = moving(two, Change("leave", "n2"))
    four = three.cancelled()
    for now_ms, (before, after) in enumerate(((FOUNDED, one), (one, two), (two, three), (three, four)), 1):
        history = extended(history, before, after, now_ms)
    assert history == (
        Past(1, "founded"),
        Past(2, "reached", ("n5 joined", "weight of n1 from 1 to 2"), 1, 2),
        Past(3, "cancelled", ("n2 left",), 3, 4),
    )


def test_repeated_and_missed_states_are_handled() -> None:
    """Repeated states add nothing; after missed states, the entry still gets its outcome."""
    one = moving(FOUNDED, Change("zone", "n1", zone="attic"))
    history = extended((), FOUNDED, one, 1)
    assert extended(history, FOUNDED, one, 9) == history
    two = moving(one.advanced().advanced(), Change("leave", "n4"))
    assert [(past.epoch, past.outcome) for past in extended(history, one, two, 2)] == [
        (1, "founded"),
        (2, "reached"),
        (3, "moving"),
    ]
    late = extended((), FOUNDED, two.advanced().advanced(), 5)
    assert late[-1] == Past(3, "reached", ("n4 left", "zone of n1 from z to attic"), 5, 5)


def test_history_is_bounded() -> None:
    """The oldest entries are dropped."""
    state, history = FOUNDED, ()
    for weight in range(2, PASTS_MAX + 4):
        before, state = state, moving(state, Change("weight", "n1", weight=float(weight))).advanced().advanced()
        history = extended(history, before, state, weight)
    assert len(history) == PASTS_MAX
    assert history[-1].epoch == state.ring.epoch


def test_change_stays_open_until_its_last_step():
    one = moving(FOUNDED, Change("leave", "n4"))
    history = extended((), FOUNDED, one, 1)
    assert (
        history
        == extended(history, one, one.advanced(), 2)
        == (Past(1, "founded"), Past(2, "moving", ("n4 left",), 1, 0))
    )


def test_change_is_compared_with_the_ring_that_it_started_from():
    later = moving(moving(FOUNDED, Change("join", "n5")).advanced().advanced(), Change("leave", "n4"))
    assert extended((), FOUNDED, later, 1)[-1].changes == ("n4 left",)


def test_missed_cancellation_is_noticed_by_the_next_change():
    one = moving(FOUNDED, Change("leave", "n4"))
    history = extended(extended((), FOUNDED, one, 1), one, moving(one.cancelled(), Change("leave", "n3")), 2)
    assert history[1:] == (Past(2, "cancelled", ("n4 left",), 1, 2), Past(3, "moving", ("n3 left",), 2, 0))


PLAIN = ring_of("ab cd")
CODED, CONVERTING = (ring_of("ab cd", "aabbcc bbccdd", code=code) for code in ("4+2", ""))
WITHOUT_A = ring_of("cb cd", vacated="a")


@pytest.mark.parametrize(
    ("before", "after", "texts"),
    [
        (PLAIN, WITHOUT_A, ("data of a rebuilt on the others",)),
        (WITHOUT_A, WITHOUT_A, ()),
        (WITHOUT_A, PLAIN, ("a returned",)),
        (WITHOUT_A, ring_of("cb cd"), ("a left",)),
        (PLAIN, ring_of("abc bcd"), ("copies from 2 to 3",)),
        (PLAIN, CODED, ("code 4+2",)),
        (CODED, CONVERTING, ("code off",)),
        (CONVERTING, PLAIN, ("all fragments converted to copies",)),
    ],
)
def test_differences_include_healing_replicas_and_the_code(before, after, texts):
    assert differences(before, after) == texts


def test_entry_knows_who_came_and_went_and_whether_this_node_watched():
    changes = ("a joined", "b left", "c returned", "zone of d from right to left")
    assert Past(2, "reached", changes).leavers == {"b"}
    assert [node for node in "abcd" if Past(2, "reached", changes, 1, 2).was_followed_for(node)] == ["a", "b"]
    assert not Past(2, "reached", changes, 2, 2).was_followed_for("a")
