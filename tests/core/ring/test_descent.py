"""What identifies a ring state, and when one follows from another."""

from dataclasses import replace
from itertools import product

import pytest

from dynafs.core.ring.change import Change
from dynafs.core.ring.descent import Relation, following, key_sets_seen, layout_of, lineage, mark_of, relation
from dynafs.core.ring.node_keys import NodeKeys
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.ring.transition import Absence, Ancestor, RingState, Step
from dynafs.core.ring.wire_versions import REQUIRABLE
from tests.support.rings import VERSION, decided, key_set, members_of, moving, ring_of, setting, stable, store_keys

pytestmark = pytest.mark.everyday

RING = ring_of("abc bcd")
CODED = ring_of("abc bcd", "aabbcc bbccdd", code="4+2")
BASE = stable(RING)
FLAGS = ("has_raised_n", "has_history", "has_policies", "has_used_code")
OTHER_LAYOUTS = [
    CODED,
    ring_of("abcd abcd"),
    replace(RING, members=members_of("abcde")),
    replace(RING, members=members_of("abcd", zones="ABCC")),
    replace(RING, members=members_of("abcd", weights=(1, 1, 1, 2))),
]
SAME_LAYOUTS = [
    replace(CODED, code=""),
    ring_of("abd bcd"),
    ring_of("bcd bcd", vacated="a"),
]


def is_later(one, other):
    """Return whether a state follows another one, and else check that they have forked."""
    both_ways = (relation(one, to=other), relation(other, to=one))
    assert both_ways in ((Relation.LATER, Relation.EARLIER), (Relation.FORKED, Relation.FORKED))
    return both_ways[0] is Relation.LATER


def test_states_of_one_version_have_forked_if_any_decision_differs():
    staged = [
        Change("join", "x"),
        Change("join", "y"),
        Change("leave", "x"),
        Change("join", "x", by="y"),
        Change("join", "x", weight=2.0),
        Change("join", "x", zone="z"),
        Change("join", "x", copies=4),
        Change("join", "x", code="4+2"),
    ]
    keys = [
        store_keys("one"),
        store_keys("other"),
        store_keys("one", current_id=0),
        store_keys("one", is_for_all=True),
        store_keys("one", others=(key_set("other"),)),
        store_keys("one", given_up=("other",)),
    ]
    states = [
        BASE,
        stable(RING, epoch_max=2),
        stable(replace(RING, epoch=2)),
        moving(RING, RING),
        moving(RING, CODED),
        replace(moving(RING, RING), step=Step.SWITCHED),
        stable(RING, keys=NodeKeys({"a": b"key"})),
        stable(RING, keys=NodeKeys(expelled=frozenset([b"key"]))),
        *(stable(ring) for ring in (*OTHER_LAYOUTS, *SAME_LAYOUTS)),
        *(stable(RING, staged=(change,)) for change in staged),
        *(stable(RING, **{flag: True}) for flag in FLAGS),
        *(stable(RING, required_wire=version) for version in REQUIRABLE),
        *(stable(RING, away={"a": one}) for one in (Absence(1), Absence(2), Absence(1, 3))),
        *(stable(RING, required_wire=7, is_healing=choice) for choice in (False, True)),
        *(stable(RING, store_keys=one) for one in keys),
    ]
    assert len(set(map(mark_of, states))) == len(states)
    assert {relation(state, to=BASE) for state in states[1:]} == {Relation.FORKED}


@pytest.mark.parametrize(
    "fields",
    [{}, {"is_forced": True}, {"is_healing": False}, {"home": CODED}, {"unmet": ("a",)}, {"descent": lineage(BASE)}],
)
def test_state_is_the_same_without_what_older_nodes_drop(fields):
    assert relation(stable(RING, **fields), to=BASE) is Relation.SAME


def test_layout_is_what_operators_have_chosen_for_either_ring():
    assert {layout_of(stable(ring)) for ring in SAME_LAYOUTS} == {layout_of(BASE)}
    states = [BASE, *map(stable, OTHER_LAYOUTS), *(moving(RING, ring) for ring in OTHER_LAYOUTS)]
    assert len(set(map(layout_of, states))) == len(states)


def test_decision_lists_its_ancestors_with_their_layouts_and_keys():
    first = stable(RING, store_keys=store_keys("one", others=(key_set("other"),)))
    second = following(first, replace(first.renewed(), store_keys=store_keys("new")), ("a",))
    marks = [key_set(name).mark for name in ("one", "other", "new")]
    assert second.descent == (Ancestor(VERSION, mark_of(first), layout_of(first), tuple(marks[:2])),)
    assert second.unmet == ("a",)
    assert [one.version for one in lineage(second)] == [VERSION, VERSION + 1]
    assert key_sets_seen(second) == set(marks)


def test_only_the_latest_256_ancestors_are_listed():
    ancestors = tuple(Ancestor(version, b"", b"", ()) for version in range(1, 300))
    state = decided(replace(BASE, version=300, descent=ancestors), RingState.renewed)
    assert [one.version for one in state.descent] == list(range(45, 301))


def test_state_whose_list_reaches_back_follows_only_what_it_lists():
    parent = decided(BASE, RingState.renewed)
    state = decided(parent, RingState.renewed)
    for ancestor in (BASE, parent):
        assert is_later(state, ancestor)
        assert not is_later(state, replace(ancestor, epoch_max=2))
    assert is_later(state, replace(BASE, version=VERSION - 1, epoch_max=2))


def test_state_without_a_list_follows_only_if_it_has_every_lasting_flag():
    for lacking in FLAGS:
        later = replace(BASE.renewed(), **{flag: flag != lacking for flag in FLAGS})
        for flag in FLAGS:
            assert is_later(later, replace(BASE, **{flag: True})) == (flag != lacking), (lacking, flag)
        assert not is_later(later, replace(BASE, **dict.fromkeys(FLAGS, True)))


@pytest.mark.parametrize(
    ("earlier", "later", "follows"),
    [("", "", True), ("a", "", True), ("ab", "a", True), ("a", "a", True), ("", "a", False), ("a", "b", False)],
)
def test_founder_that_was_met_cannot_become_unmet(earlier, later, follows):
    state = replace(BASE, version=VERSION + 9, unmet=tuple(later))
    assert is_later(state, decided(BASE, RingState.renewed, unmet=tuple(earlier))) == follows
    # Without its list, a state has lost the founders too.
    assert is_later(state, BASE)


@pytest.mark.parametrize(
    ("earlier", "later", "follows"),
    [
        (StoreKeys(), store_keys("one"), True),
        (store_keys("one"), StoreKeys(), False),
        (store_keys("one"), store_keys("one"), True),
        (store_keys("one"), store_keys("other", others=(key_set("one"),)), True),
        (store_keys("one"), store_keys("other"), False),
        (store_keys("one"), store_keys("other", 2), True),
        (store_keys("one"), store_keys("other", others=(key_set("third", 2),)), True),
        (store_keys("one", 2, current_id=2), store_keys("other", 2), False),
        (store_keys("one", 2, current_id=1), store_keys("other", 2), True),
        (store_keys("one", 2, current_id=1), store_keys("other"), False),
        (store_keys("one", others=(key_set("other"),)), store_keys("other"), False),
    ],
)
def test_state_without_a_list_needs_the_same_store_keys_or_their_rotation(earlier, later, follows):
    assert is_later(replace(BASE.renewed(), store_keys=later), replace(BASE, store_keys=earlier)) == follows


def test_keys_that_a_listed_ancestor_had_are_accounted_for():
    earlier = stable(RING, store_keys=store_keys("one"))
    assert is_later(decided(earlier.renewed(), setting(store_keys=store_keys("other"))), earlier)


def test_marks_of_a_state_with_every_feature_are_those_of_release_1_0():
    state = moving(
        RING,
        CODED,
        staged=(Change("replace", "a", "x", 2.0, "z"),),
        keys=NodeKeys({"b": b"B", "a": b"A"}, frozenset([b"Y", b"X"])),
        away={"b": Absence(1, 2), "a": Absence(3)},
        is_healing=True,
        store_keys=store_keys("one", is_for_all=True, others=(key_set("other"),), given_up=("other",)),
        required_wire=10,
        **dict.fromkeys(FLAGS, True),
    )
    assert (mark_of(state).hex(), layout_of(state).hex()) == ("520f6bea328b8c22", "4534db126d7b43b3")


def test_state_without_a_list_follows_only_those_that_require_no_later_wire_version():
    for earlier, later in product((0, *REQUIRABLE), repeat=2):
        follows = is_later(replace(BASE.renewed(), required_wire=later), replace(BASE, required_wire=earlier))
        assert follows == (later >= earlier)
