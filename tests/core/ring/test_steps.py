"""The steps from one ring state to the next: what each one changes, and when it is refused."""

from dataclasses import replace

import pytest

from dynafs.core.ring.change import Change
from dynafs.core.ring.node_keys import NO_KEY, NodeKeys
from dynafs.core.ring.transition import STAGED_MAX, Absence, RingState, Step
from dynafs.errors import ChangeRefused, RequestInvalid, RingError, StagedUnusable
from tests.support.rings import VERSION, changed_fields, members_of, moving, ring_of, stable, store_keys, switched

pytestmark = pytest.mark.everyday

NEXT = VERSION + 1
OLD = ring_of("abc bcd")
NEW = ring_of("ebc bcd", epoch=2)
CODED = ring_of("abc bcd", "aabbcc bbccdd", code="4+2")
JOIN = Change("join", "x")
WIRE_7 = {"required_wire": 7}


def test_first_state_is_version_1_of_a_stable_ring():
    assert RingState.first(NEW) == RingState(1, NEW, Step.STABLE, None, 2)


@pytest.mark.parametrize(
    ("ring", "step", "next_ring", "epoch_max", "problem"),
    [
        (OLD, Step.STABLE, NEW, 2, "is stable with another one"),
        (OLD, Step.MOVING, None, 2, "is moving without another one"),
        (OLD, Step.SWITCHED, None, 2, "is switched without another one"),
        (NEW, Step.STABLE, None, 1, "epoch 1 was not the highest"),
        (OLD, Step.MOVING, NEW, 1, "epoch 1 was not the highest"),
        (NEW, Step.MOVING, OLD, 1, "epoch 1 was not the highest"),
        (OLD, Step.MOVING, ring_of("abc"), 2, "partitions is fixed"),
        (OLD, Step.MOVING, ring_of("abc abc abc abc"), 2, "partitions is fixed"),
        (OLD, Step.MOVING, ring_of("ab cd"), 2, "replicas cannot be lowered"),
        (CODED, Step.MOVING, NEW, 2, "cannot remove the holders"),
    ],
)
def test_contradictory_state_is_rejected(ring, step, next_ring, epoch_max, problem):
    with pytest.raises(RingError, match=problem):
        RingState(VERSION, ring, step, next_ring, epoch_max)


@pytest.mark.parametrize(
    ("step", "changes"),
    [
        ("renewed", {}),
        ("cleared", {"staged": ()}),
        ("with_history", {"has_history": True}),
        ("with_policies", {"has_policies": True}),
    ],
)
def test_decision_takes_the_next_version_and_changes_only_its_own_fields(step, changes):
    state = stable(OLD, staged=(JOIN,))
    assert changed_fields(state, getattr(state, step)()) == {"version": NEXT, **changes}


@pytest.mark.parametrize(("before", "wanted", "after"), [(0, 6, 6), (7, 12, 12), (10, 10, 10), (12, 8, 12)])
def test_required_wire_version_never_falls_and_always_takes_the_next_version(before, wanted, after):
    state = stable(OLD, required_wire=before)
    assert state.requiring(wanted) == replace(state, version=NEXT, required_wire=after)


@pytest.mark.parametrize("version", [5, 9, 99])
def test_only_a_wire_version_with_formats_of_its_own_can_be_required(version):
    with pytest.raises(RingError, match=f"cannot require wire version {version}"):
        stable(OLD).requiring(version)


def test_store_keys_shut_out_nodes_that_would_drop_them():
    state, keys = stable(OLD), store_keys("master")
    assert changed_fields(state, state.with_store_keys(keys)) == {"version": NEXT, "store_keys": keys, **WIRE_7}


def test_ring_without_its_holders_gets_an_unused_epoch():
    state = stable(replace(CODED, code=""), epoch_max=4)
    expected = {"version": NEXT, "ring": replace(OLD, epoch=5), "epoch_max": 5}
    assert changed_fields(state, state.without_holders()) == expected


@pytest.mark.parametrize(
    ("fields", "consequences"),
    [
        ({}, set()),
        ({"staged": (JOIN,)}, set()),
        ({"staged": (JOIN, Change("copies", "", copies=4))}, {"has_variable_n"}),
        ({"staged": (JOIN, Change("code", "", code="4+2"))}, {"knows_code"}),
        ({"has_raised_n": True}, {"has_variable_n", "is_upgrade_final"}),
        ({"has_history": True}, {"is_upgrade_final"}),
        ({"has_policies": True}, {"is_upgrade_final"}),
        ({"required_wire": 6}, {"is_upgrade_final"}),
        ({"has_used_code": True}, {"knows_code", "is_upgrade_final"}),
    ],
)
def test_state_knows_which_of_its_features_older_nodes_would_misread(fields, consequences):
    state = stable(OLD, **fields)
    names = ("has_variable_n", "knows_code", "is_upgrade_final")
    assert {name for name in names if getattr(state, name)} == consequences


@pytest.mark.parametrize(
    ("ring", "flags"),
    [
        (NEW, {}),
        (ring_of("abcd abcd"), {"has_raised_n": True}),
        (CODED, {"has_used_code": True}),
        (replace(CODED, members=members_of("abcd", zones="xxyz")), {"has_used_code": True}),
        (replace(CODED, members=members_of("abcd", zones="xxyy")), {"has_used_code": True, **WIRE_7}),
        (replace(OLD, members=members_of("abcd", zones="xxyy")), {}),
    ],
    ids=["other owners", "more replicas", "code", "code in three zones", "code in two zones", "two zones"],
)
def test_transition_begins_afresh_and_records_the_features_of_its_ring(ring, flags):
    state = stable(OLD, staged=(JOIN,), is_forced=True, home=OLD, epoch_max=3)
    ring = replace(ring, epoch=4)
    assert changed_fields(state, state.moving_to(ring)) == {
        "version": NEXT,
        "step": Step.MOVING,
        "next_ring": ring,
        "epoch_max": 4,
        "staged": (),
        "is_forced": False,
        "home": None,
        **flags,
    }


def test_transition_forgets_no_feature_that_was_used_before():
    state = stable(OLD, has_raised_n=True, has_used_code=True).moving_to(NEW)
    assert (state.has_raised_n, state.has_used_code) == (True, True)


def test_switch_changes_only_the_step_and_ends_the_forcing():
    state = moving(OLD, NEW, is_forced=True, is_recovery=True, staged=(JOIN,))
    assert changed_fields(state, state.advanced()) == {"version": NEXT, "step": Step.SWITCHED, "is_forced": False}


def test_last_step_leaves_the_new_ring_and_forgets_those_who_have_left():
    state = switched(OLD, NEW, is_recovery=True, away={"a": Absence(1), "b": Absence(2)}, home=OLD, staged=(JOIN,))
    assert changed_fields(state, state.advanced()) == {
        "version": NEXT,
        "ring": NEW,
        "step": Step.STABLE,
        "next_ring": None,
        "is_recovery": False,
        "away": {"b": Absence(2)},
        "home": None,
    }


def test_cancelling_leaves_the_old_ring_and_forgets_those_who_were_joining():
    state = moving(OLD, NEW, is_forced=True, away={"a": Absence(1), "e": Absence(2)})
    assert changed_fields(state, state.cancelled()) == {
        "version": NEXT,
        "step": Step.STABLE,
        "next_ring": None,
        "is_forced": False,
        "away": {"a": Absence(1)},
    }


def test_former_ring_is_remembered_while_a_member_is_vacated():
    state = moving(OLD, ring_of("dbc bcd", vacated="a"), home=OLD)
    assert state.advanced().advanced().home == OLD
    assert state.cancelled().home is None


@pytest.mark.parametrize(
    ("state", "step", "problem"),
    [
        (stable(OLD), lambda state: state.advanced(), "has no next step"),
        (stable(OLD), lambda state: state.cancelled(), "no ring change is under way"),
        (switched(OLD, NEW), lambda state: state.cancelled(), "reads already use the new ring"),
        (moving(OLD, NEW, is_recovery=True), lambda state: state.cancelled(), "a recovery cannot be cancelled"),
        (moving(OLD, NEW), lambda state: state.moving_to(replace(NEW, epoch=3)), "already under way"),
        (switched(OLD, NEW), lambda state: state.moving_to(replace(NEW, epoch=3)), "already under way"),
        (stable(OLD, epoch_max=2), lambda state: state.moving_to(NEW), "epoch 2 was used before; the next one is 3"),
        (stable(OLD, epoch_max=3), lambda state: state.moving_to(NEW), "epoch 2 was used before; the next one is 4"),
    ],
)
def test_step_out_of_order_is_refused(state, step, problem):
    with pytest.raises(RingError, match=problem):
        step(state)


def test_change_is_staged_behind_the_others_for_the_ring_that_is_coming():
    state = moving(OLD, NEW, staged=(JOIN,))
    leave = Change("leave", "e")
    assert changed_fields(state, state.staging(leave)) == {"version": NEXT, "staged": (JOIN, leave)}
    with pytest.raises(ChangeRefused, match="a is not a member"):
        state.staging(Change("leave", "a"))


@pytest.mark.parametrize(
    ("copies", "problem"),
    [
        (6, "^copies to 6: 6 replicas need 6 nodes; stage a node to join first$"),
        (7, "^copies to 7: 7 replicas need 7 nodes; stage 2 more nodes to join first$"),
    ],
)
def test_staged_ring_needs_a_node_for_each_replica(copies, problem):
    state = stable(OLD).staging(JOIN).staging(Change("copies", "", copies=5))
    with pytest.raises(ChangeRefused, match=problem):
        state.staging(Change("copies", "", copies=copies))


def test_last_node_cannot_leave():
    with pytest.raises(ChangeRefused, match="leave a: 1 replica needs 1 node; stage a node"):
        stable(ring_of("a")).staging(Change("leave", "a"))


def test_number_of_staged_changes_is_limited():
    change = Change("copies", "", copies=3)
    full = stable(OLD, staged=(change,) * (STAGED_MAX - 1)).staging(change)
    with pytest.raises(ChangeRefused, match="join x: 1000 changes are staged already"):
        full.staging(JOIN)


@pytest.mark.parametrize(
    ("change", "error", "problem"),
    [
        (Change("leave", "x"), ChangeRefused, "x is not a member"),
        (Change("join", ".."), RequestInvalid, "is not a node name"),
    ],
)
def test_unusable_change_is_blamed_on_the_request_only_when_it_is_new(change, error, problem):
    with pytest.raises(error, match=problem):
        stable(OLD).staging(change)
    with pytest.raises(StagedUnusable, match=problem):
        stable(OLD, staged=(change,)).staging(JOIN)


def test_expulsion_pins_the_keys_of_the_other_members_only():
    state = moving(OLD, NEW)
    after = state.expelling("a", {"a": b"A", "b": b"B", "e": b"E", "stranger": b"S"}, b"salt")
    keys = NodeKeys({"a": NO_KEY, "b": b"B", "e": b"E"}, frozenset([b"A"]), b"salt")
    assert changed_fields(state, after) == {"version": NEXT, "keys": keys}


def test_node_that_presents_no_key_is_expelled_by_its_name():
    assert stable(OLD).expelling("a", {}, b"salt").keys == NodeKeys({"a": NO_KEY}, frozenset(), b"salt")


def test_trusting_replaces_the_key_of_one_node():
    state = stable(OLD, keys=NodeKeys({"a": b"A", "b": b"B"}))
    expected = {"version": NEXT, "keys": NodeKeys({"a": b"new", "b": b"B"})}
    assert changed_fields(state, state.trusting("a", b"new")) == expected
