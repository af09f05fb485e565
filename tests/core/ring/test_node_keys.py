"""Pinned keys: which nodes the ring accepts before and after one was expelled."""

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.node_keys import NO_KEY, NodeKeys, fingerprint
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state

pytestmark = pytest.mark.everyday

A, B, C = b"a" * 32, b"b" * 32, b"c" * 32


@pytest.mark.parametrize(
    ("keys", "node", "key", "problem"),
    [
        (NodeKeys(), "n1", A, ""),
        (NodeKeys(), "n1", NO_KEY, ""),
        (NodeKeys({"n1": A}), "n1", A, ""),
        (NodeKeys({"n1": A}), "n1", B, "the ring has"),
        (NodeKeys({"n1": A}), "n1", NO_KEY, "presents key none"),
        (NodeKeys({"n1": A}), "n9", B, ""),
        (NodeKeys({"n1": A, "n2": B}).expelling("n2", B, b"salt"), "n2", B, "was expelled"),
        (NodeKeys({"n1": A, "n2": B}).expelling("n2", B, b"salt"), "n2", C, "was expelled"),
        (NodeKeys({"n1": A, "n2": B}).expelling("n2", B, b"salt"), "n9", B, "was expelled"),
        (NodeKeys({"n1": A, "n2": B}).expelling("n2", B, b"salt"), "n9", C, ""),
        (NodeKeys({"n1": A, "n2": B}).expelling("n2", B, b"salt"), "n1", A, ""),
        (NodeKeys({"n2": B}).expelling("n2", B, b"salt"), "n1", A, "has none of it"),
        (NodeKeys({"n2": B}).expelling("n2", B, b"salt").trusting("n1", A), "n1", A, ""),
        (NodeKeys({"n2": B}).expelling("n2", B, b"salt").trusting("n2", C), "n2", C, ""),
        (NodeKeys().expelling("n2", NO_KEY, b"salt"), "n2", B, "was expelled"),
    ],
)
def test_node_is_accepted_by_its_key(keys: NodeKeys, node: str, key: bytes, problem: str) -> None:
    found = keys.problem(node, key, is_member=node != "n9")
    assert problem in found
    assert bool(problem) == bool(found)


def test_ring_change_pins_keys_and_keeps_them() -> None:
    """The staged key of a newcomer and the presented ones of members, never another one for a pinned name."""
    members = tuple(Member(f"n{number}", "z", 1.0) for number in range(1, 4))
    state = RingState.first(place(members, 16, 2)).staging(Change("join", "n4", key=C))
    ring = place((*members, Member("n4", "z", 1.0)), 16, 2, epoch=2)
    moving = state.moving_to(ring, {"n1": A, "n2": B, "n4": A})
    assert moving.keys.pinned == {"n1": A, "n2": B, "n4": C}
    done = moving.advanced().advanced()
    assert done.keys == moving.keys
    expelled = done.expelling("n2", {"n1": B, "n2": B, "n3": A}, b"salt")
    assert expelled.keys == NodeKeys({"n1": A, "n2": NO_KEY, "n3": A, "n4": C}, frozenset([B]), b"salt")
    assert decode_ring_state(encode_ring_state(expelled)) == expelled
    assert decode_ring_state(encode_ring_state(state)) == state


def test_fingerprint_is_the_first_half_of_the_sha_256():
    assert (fingerprint(b"abc"), fingerprint(NO_KEY)) == ("ba7816bf8f01cfea414140de5dae2223", "none")


def test_name_is_approved_expelled_or_unknown():
    keys = NodeKeys({"n1": A, "n2": NO_KEY})
    found = [(keys.is_approved(node), keys.is_expelled(node)) for node in ("n1", "n2", "n3")]
    assert found == [(True, False), (False, True), (False, False)]


def test_pinning_neither_replaces_a_key_nor_expels_or_readmits_a_node():
    keys = NodeKeys({"n1": A, "n2": NO_KEY}).pinning({"n1": B, "n2": B, "n3": NO_KEY, "n4": C})
    assert keys == NodeKeys({"n1": A, "n2": NO_KEY, "n4": C})


def test_expulsion_bans_the_pinned_and_the_presented_key_until_one_is_trusted():
    keys = NodeKeys({"n1": A}, frozenset([C]), b"old").expelling("n1", B, b"new")
    assert keys == NodeKeys({"n1": NO_KEY}, frozenset([A, B, C]), b"new")
    assert keys.trusting("n1", A) == NodeKeys({"n1": A}, frozenset([B, C]), b"new")
