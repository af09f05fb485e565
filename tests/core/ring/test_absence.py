"""Absent members: when one may be out, how it returns, and how its data is rebuilt on the others."""

from dataclasses import replace
from itertools import combinations, product

import pytest

from dynafs.core.ring import absence, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.transition import Absence, Step
from dynafs.errors import NotSafe
from tests.support.rings import VERSION, changed_fields, members_of, moving, ring_of, stable, switched

pytestmark = pytest.mark.everyday

NEXT = VERSION + 1
WIRE_7 = {"required_wire": 7}
FIVE = ring_of("abc cde")
WITHOUT_A = ring_of("dbc cde", vacated="a")
OUT, RETURNING = Absence(100), Absence(100, returning_at=5)


def majority(n):
    return n // 2 + 1


def is_enough(state, staying, needed_at):
    """Return whether these nodes can change the ring, reach every quorum and decode every chunk."""
    rings = (state.ring, state.newest)
    return (
        len(staying & set(state.ring.zones)) >= majority(len(state.ring.members))
        and all(len(staying & set(row)) >= needed_at(len(row)) for ring in rings for row in ring.owners)
        and all(sum(node in staying for node in row) >= 4 for ring in rings for row in ring.holders)
    )


def healed(state, nodes):
    return absence.healing_to(state, absence.plan_vacating(state, nodes).after).advanced().advanced()


@pytest.mark.parametrize(
    "state",
    [
        stable(FIVE),
        stable(ring_of("abc bcd")),
        stable(ring_of("abc cde", "aabbcd abcdee")),
        moving(FIVE, ring_of("abf adf")),
        moving(ring_of("abc abc"), ring_of("abcde abcdf")),
        switched(FIVE, ring_of("abc cde", "aabbcd abcdee")),
    ],
)
def test_member_can_be_out_only_if_the_others_are_enough_for_everything(state):
    absent = [some for size in range(3) for some in combinations(state.nodes, size)]
    for away, node, needed_at in product(absent, state.nodes, (majority, lambda n: 1)):
        before = replace(state, away=dict(zip(away, (OUT, RETURNING), strict=False)))
        staying = set(state.nodes) - {*away, node}
        assert (absence.why_needed(before, node, needed_at) == []) == is_enough(state, staying, needed_at), (away, node)


def test_refusal_gives_each_reason_once_and_names_who_else_is_out():
    state = stable(ring_of("abc bcd", "aabbcc bbccdd"), away={"b": OUT})
    with pytest.raises(NotSafe, match=r"^putting a out is not safe") as caught:
        absence.put_out(state, "a", majority, 200)
    assert caught.value.reasons == [
        "a majority of the members must stay in",
        "without a 1 partition has too few replicas available: as few as 1, but 2 are needed; b is out",
        "without a 1 partition has too few fragments available: as few as 2, but 4 are needed; b is out",
    ]


def test_nobody_goes_out_during_a_recovery():
    with pytest.raises(NotSafe, match="the ring is being recovered"):
        absence.put_out(moving(FIVE, FIVE, is_recovery=True), "a", majority, 200)


@pytest.mark.parametrize(("before", "since_ms"), [({}, 200), ({"a": RETURNING}, 100)], ids=["in", "returning"])
def test_absence_counts_from_when_the_member_first_went_out(before, since_ms):
    state = stable(FIVE, away={"e": OUT, **before})
    expected = {"version": NEXT, "away": {"e": OUT, "a": Absence(since_ms)}, **WIRE_7}
    assert changed_fields(state, absence.put_out(state, "a", majority, 200)) == expected


def test_member_returns_in_two_steps_and_keeps_the_id_of_its_absence_between_them():
    state = stable(FIVE, away={"a": Absence(50), "e": OUT})
    returning = absence.returning(state, "a")
    assert changed_fields(state, returning) == {"version": NEXT, "away": {"a": Absence(50, NEXT), "e": OUT}}
    assert absence.absence_ids(returning) == absence.absence_ids(state) == {"a": "a@50", "e": "e@100"}
    assert changed_fields(returning, absence.taken_in(returning, "a")) == {"version": NEXT + 1, "away": {"e": OUT}}


@pytest.mark.parametrize(("is_on", "flags"), [(True, WIRE_7), (False, {})])
def test_only_turning_healing_on_shuts_out_older_nodes(is_on, flags):
    state = stable(FIVE)
    assert changed_fields(state, absence.with_healing(state, is_on=is_on)) == {
        "version": NEXT,
        "is_healing": is_on,
        **flags,
    }


@pytest.mark.parametrize(
    ("owners", "holders", "disks", "nodes", "is_possible"),
    [
        ("abc", "", "1234", "a", True),
        ("abc", "", "1234", "ab", False),
        ("abc", "", "1233", "a", False),
        ("abc", "", "1233", "d", True),
        ("abc", "", "1122", "a", True),
        ("abc", "", "1122", "ac", False),
        ("ab", "", "1233", "a", True),
        ("ab", "aabbcc", "1233", "a", False),
        ("ab", "aabbcc", "1233", "d", True),
        ("a", "", "1234", "abc", True),
    ],
)
def test_members_can_be_vacated_if_enough_nodes_and_disks_are_left(owners, holders, disks, nodes, is_possible):
    ring = ring_of(owners, holders, members=members_of("abcd", disks=disks))
    assert absence.can_vacate(ring, nodes) is is_possible


def test_vacated_members_stay_in_the_ring_and_own_nothing():
    plan = absence.plan_vacating(stable(FIVE, epoch_max=4), ["e", "a"])
    assert (plan.before, plan.changes) == (FIVE, ())
    assert (plan.after.epoch, plan.after.members, plan.after.vacated) == (5, FIVE.members, ("a", "e"))
    assert plan.after.owner_sets == {frozenset("bcd")}


@pytest.mark.parametrize("changes", [[], [Change("code", "", code="4+2")]], ids=["replicas", "fragments"])
def test_members_that_return_get_back_exactly_what_they_had(changes):
    home = make_plan(place(members_of("abcdefgh"), 8, 3), changes, 2).after
    one_out = healed(stable(home), "a")
    two_out = healed(one_out, "ab")
    assert one_out.home == two_out.home == home
    for state in (one_out, two_out):
        back = healed(state, "")
        assert (back.ring.owners, back.ring.holders, back.home) == (home.owners, home.holders, None)


def test_further_absence_starts_from_the_present_owners():
    home = ring_of("abc abc", members=FIVE.members)
    state = stable(ring_of("cde cde", members=FIVE.members, vacated="a"), home=home)
    assert absence.plan_vacating(state, "ab").after.owner_sets == {frozenset("cde")}
    state = stable(ring_of("cde bde", members=members_of("abcdef"), vacated="a"), home=home)
    assert absence.plan_vacating(state, "af").moves == ()


def test_return_neither_revives_holders_that_are_gone_nor_moves_new_ones():
    coded = ring_of("abc cde", "abcdef bcdefg")
    plain = ring_of("abc cde", members=coded.members)
    assert absence.plan_vacating(stable(replace(plain, vacated=("g",)), home=coded), "").after.holders == ()
    assert absence.plan_vacating(stable(replace(coded, vacated=("g",)), home=plain), "").slot_moves == ()


def test_healing_keeps_what_is_staged_and_pins_none_of_its_keys():
    state = stable(FIVE, staged=(Change("join", "x", key=b"key"),))
    ring = replace(WITHOUT_A, epoch=2)
    assert changed_fields(state, absence.healing_to(state, ring)) == {
        "version": NEXT,
        "step": Step.MOVING,
        "next_ring": ring,
        "epoch_max": 2,
        "home": FIVE,
    }


@pytest.mark.parametrize(
    ("state", "is_healing"),
    [
        (moving(FIVE, WITHOUT_A), True),
        (moving(WITHOUT_A, FIVE), True),
        (stable(WITHOUT_A), False),
        (moving(FIVE, ring_of("abd cde")), False),
        (moving(WITHOUT_A, ring_of("dbc cde")), False),
    ],
    ids=["vacating", "returning", "stable", "other weights", "a vacated member leaves"],
)
def test_change_is_healing_if_the_same_members_are_vacated_differently(state, is_healing):
    assert absence.is_healing_change(state) is is_healing


@pytest.mark.parametrize(
    ("state", "is_overtaken"),
    [
        (moving(FIVE, WITHOUT_A, away={"a": OUT}), False),
        (moving(FIVE, WITHOUT_A, away={"a": RETURNING}), False),
        (moving(FIVE, WITHOUT_A), True),
        (switched(FIVE, WITHOUT_A), False),
        (moving(FIVE, WITHOUT_A, away={"a": OUT, "d": OUT}), True),
        (moving(FIVE, WITHOUT_A, away={"a": OUT, "d": RETURNING}), False),
        (moving(FIVE, WITHOUT_A, away={"a": OUT, "b": OUT}), False),
        (moving(FIVE, ring_of("dbc cdb", vacated="ae"), away={"a": OUT}), True),
        (moving(WITHOUT_A, ring_of("dbc cdb", vacated="ae"), away={"e": OUT}), False),
        (moving(WITHOUT_A, FIVE), False),
        (moving(WITHOUT_A, FIVE, away={"a": OUT}), True),
        (moving(FIVE, ring_of("abd cde"), away={"d": OUT}), False),
    ],
)
def test_healing_is_cancelled_if_its_member_is_back_or_a_new_owner_is_out(state, is_overtaken):
    assert absence.is_overtaken(state) is is_overtaken
