"""Recovery: the ring that survivors make after too many members are gone."""

from dataclasses import astuple, replace

import pytest

from dynafs.core.ring import Member
from dynafs.core.ring.change import Change
from dynafs.core.ring.node_keys import NO_KEY, NodeKeys
from dynafs.core.ring.recovery import can_follow, recovered, starts_recovery
from dynafs.core.ring.transition import Absence, Step
from dynafs.errors import RingTooSmall
from tests.support.rings import VERSION, changed_fields, members_of, moving, ring_of, stable, switched, table

pytestmark = pytest.mark.everyday

JUMP = 1_000_000
OLD = ring_of("abc abd acd bcd")


def joins(nodes):
    return [Change("join", node) for node in nodes]


def rows(owners):
    return list(map(set, owners))


def test_recovery_jumps_ahead_and_supersedes_everything_under_way():
    state = moving(
        OLD,
        ring_of("abe abd acd bcd"),
        epoch_max=4,
        staged=tuple(joins("z")),
        is_forced=True,
        away={"b": Absence(1)},
        home=OLD,
    )
    after = recovered(state, "bcd", [], {})
    assert changed_fields(state, after) == {
        "version": VERSION + JUMP,
        "next_ring": after.next_ring,
        "epoch_max": 5,
        "staged": (),
        "keys": NodeKeys({"a": NO_KEY, "e": NO_KEY}),
        "is_recovery": True,
        "is_forced": False,
        "away": {},
        "home": None,
    }
    assert (after.next_ring.epoch, after.next_ring.members) == (5, members_of("bcd"))


@pytest.mark.parametrize(
    ("survivors", "new", "members"),
    [("cd", "x", "cdx"), ("cd", "xy", "cdxy"), ("cd", "xyz", "cdxyz"), ("d", "xy", "dxy"), ("bcd", "", "bcd")],
)
def test_new_ring_has_the_survivors_and_the_new_nodes(survivors, new, members):
    assert recovered(stable(OLD), survivors, joins(new), {}).voters == list(members)


def test_new_nodes_take_the_places_of_the_lost_ones():
    ring = recovered(stable(OLD), "cd", joins("xy"), {}).newest
    assert rows(ring.owners) == rows(table("xyc xyd xcd ycd"))
    assert ring.zones == {"c": "C", "d": "D", "x": "A", "y": "B"}


def test_recovery_never_lowers_the_number_of_replicas():
    with pytest.raises(RingTooSmall):
        recovered(stable(OLD), "cd", [], {})


def test_survivor_that_was_joining_or_leaving_becomes_a_member_as_it_was():
    extra = Member("e", "attic", 2.0, "e:1", "m", "7")
    larger = ring_of("abe abd acd bcd", members=(*OLD.members, extra))
    for state in (moving(OLD, larger), switched(larger, OLD)):
        for survivors in ("cde", "abcde"):
            after = recovered(state, survivors, [], {})
            assert (after.step, after.ring.owners, after.voters) == (Step.MOVING, OLD.owners, list(survivors))
            assert astuple(after.newest.members[-1]) == astuple(extra)


def test_vacated_survivor_owns_data_again():
    ring = recovered(stable(ring_of("abc abc", vacated="d")), "bcd", [], {}).newest
    assert (ring.vacated, ring.owner_sets) == ((), {frozenset("bcd")})


def test_lost_members_are_expelled_and_the_others_get_the_keys_that_they_present():
    keys = NodeKeys({"a": b"A", "b": b"B", "c": b"C"}, frozenset([b"stolen"]), b"salt")
    presented = {"a": b"A", "b": b"new", "c": NO_KEY, "x": b"X", "stranger": b"S"}
    after = recovered(stable(OLD, keys=keys), "bcd", joins("x"), presented)
    assert after.keys == replace(keys, pinned={"a": NO_KEY, "b": b"new", "c": b"C", "x": b"X"})


@pytest.mark.parametrize("is_recovery", [False, True])
def test_state_follows_the_version_before_it_unless_it_starts_a_recovery(is_recovery):
    for distance in (-JUMP, -1, 0, 1, 2, JUMP - 1, JUMP, JUMP + 1):
        state = replace(moving(OLD, OLD, is_recovery=is_recovery), version=2 * JUMP + distance)
        is_start = is_recovery and distance == JUMP
        assert starts_recovery(state, 2 * JUMP) == is_start, distance
        assert can_follow(state, 2 * JUMP) == (is_start or distance == 1), distance
