"""What each field of a merged state is, row by row of the table in the docstring of `ring.merge`."""

from dataclasses import replace

import pytest
from blake3 import blake3

from dynafs.core.ring.change import Change
from dynafs.core.ring.descent import LASTING_FLAGS, lineage
from dynafs.core.ring.merge import merged
from dynafs.core.ring.node_keys import NO_KEY, NodeKeys
from dynafs.core.ring.recovery import VERSION_JUMP
from dynafs.core.ring.store_keys import StoreKeys
from dynafs.core.ring.transition import Absence, Ancestor
from tests.support.rings import (
    VERSION,
    changed_fields,
    decided,
    key_set,
    moving,
    ring_of,
    setting,
    stable,
    store_keys,
    table,
)

pytestmark = pytest.mark.everyday

RING = ring_of("abc bcd")
OTHER = ring_of("abd acd")
BASE = stable(RING)
GUESS = {"unmet": ("d",)}


def merge_of(ours, theirs):
    """Return the merge of two states that have these fields. The first one prevails."""
    return merged(replace(BASE, **ours), replace(BASE, **theirs))


def having_had(*keys):
    return decided(BASE, *(setting(store_keys=one) for one in keys))


def test_winner_gives_the_placement_and_the_version_jumps_ahead_of_both():
    winner = moving(replace(RING, epoch=4), OTHER, staged=(Change("join", "x"),), home=OTHER, is_forced=True)
    for version, expected in ((VERSION - 2, VERSION + 1000), (VERSION + 2, VERSION + 1002)):
        changes = changed_fields(winner, merged(winner, replace(BASE, version=version)))
        assert (set(changes), changes["version"]) == ({"version", "descent"}, expected)


@pytest.mark.parametrize(
    ("winner", "loser", "epochs"),
    [
        (BASE, BASE, (1, 1, 1)),
        (BASE, stable(RING, epoch_max=5), (1, 1, 5)),
        (BASE, stable(OTHER), (2, 2, 2)),
        (BASE, stable(OTHER, epoch_max=5), (6, 6, 6)),
        (stable(RING, epoch_max=5), stable(OTHER), (6, 6, 6)),
        (stable(replace(RING, epoch=2)), stable(OTHER), (2, 2, 2)),
        (moving(RING, OTHER), BASE, (1, 2, 2)),
        (moving(RING, OTHER), moving(RING, RING), (1, 3, 3)),
        (moving(RING, OTHER), moving(RING, OTHER, epoch_max=5), (1, 2, 5)),
    ],
)
def test_ring_gets_a_new_epoch_if_the_other_side_has_used_its_own_for_another_ring(winner, loser, epochs):
    state = merged(winner, loser)
    assert (state.ring.epoch, state.newest.epoch, state.epoch_max) == epochs
    assert (state.ring.owners, state.newest.owners) == (winner.ring.owners, winner.newest.owners)


def test_ring_without_holders_takes_the_others_and_puts_owners_in_the_slots_of_strangers():
    loser = moving(RING, ring_of("abc bcd", "abcxyz xydcba", code="4+2"))
    state = merged(stable(replace(RING, epoch=5)), loser)
    assert (state.ring.holders, state.ring.code, state.ring.epoch) == (table("abcabc bcdcba"), "", 6)
    state = merged(moving(RING, OTHER), loser)
    assert (state.ring.holders, state.newest.holders) == (table("abcabc bcdcba"), table("abcabd acdcba"))


def test_ring_with_holders_keeps_them():
    ours = ring_of("abc bcd", "aabbcc bbccdd")
    assert merged(stable(ours), stable(ring_of("abc bcd", "abcabc bcdbcd"))).ring.holders == ours.holders


def test_flag_of_either_side_stays_set():
    for flag in LASTING_FLAGS:
        for state in (merge_of({flag: True}, {}), merge_of({}, {flag: True})):
            assert [name for name in LASTING_FLAGS if getattr(state, name)] == [flag]


@pytest.mark.parametrize(
    ("ours", "theirs", "expected"),
    [(None, None, None), (None, True, True), (True, True, True), (None, False, False), (True, False, False)],
)
def test_healing_is_off_if_either_side_has_turned_it_off(ours, theirs, expected):
    assert merge_of({"is_healing": ours}, {"is_healing": theirs}).is_healing is expected
    assert merge_of({"is_healing": theirs}, {"is_healing": ours}).is_healing is expected


@pytest.mark.parametrize(
    ("ours", "theirs", "away"),
    [
        ({"away": {"a": Absence(1)}}, {"away": {"b": Absence(2)}}, {"a": Absence(1)}),
        ({}, {"away": {"b": Absence(2), "x": Absence(3)}}, {"b": Absence(2)}),
        ({}, {"away": {"b": Absence(2)}, **GUESS}, {}),
        (GUESS, {"away": {"b": Absence(2)}}, {"b": Absence(2)}),
        ({"is_recovery": True}, {"away": {"b": Absence(2)}}, {}),
    ],
)
def test_absences_come_from_one_side_only(ours, theirs, away):
    assert merge_of(ours, theirs).away == away


def test_founder_stays_unmet_only_if_neither_side_has_met_it():
    assert merge_of({"unmet": ("a", "b")}, {"unmet": ("b", "c")}).unmet == ("b",)


def test_ancestors_of_both_sides_are_listed_from_where_both_lists_are_complete():
    long = decided(BASE, setting(), setting(), setting())
    short = decided(replace(BASE, version=VERSION + 2, has_history=True), setting())
    expected = tuple(sorted((*lineage(long)[2:], *lineage(short))))
    assert merged(long, short).descent == merged(short, long).descent == expected


def test_merge_lists_only_the_latest_256_ancestors():
    ancestors = tuple(Ancestor(version, b"", b"", ()) for version in range(1, 300))
    state = merge_of({"version": 300, "descent": ancestors}, {"version": 301, "descent": ancestors})
    assert [one.version for one in state.descent] == list(range(46, 302))


OUR_KEYS = NodeKeys({"a": b"our a", "b": b"our b", "c": NO_KEY}, frozenset([b"one"]), b"ours")
THEIR_KEYS = NodeKeys({"a": b"their a", "b": NO_KEY, "c": b"c", "d": b"d", "x": NO_KEY}, frozenset([b"two"]), b"them")


@pytest.mark.parametrize(
    ("theirs", "pinned"),
    [
        ({}, {"a": b"our a", "b": NO_KEY, "c": NO_KEY, "d": b"d", "x": NO_KEY}),
        (GUESS, {"a": b"our a", "b": NO_KEY, "c": NO_KEY, "x": NO_KEY}),
        ({"version": VERSION + VERSION_JUMP}, {"a": b"our a", "b": b"our b", "c": NO_KEY, "d": b"d", "x": NO_KEY}),
    ],
    ids=["any side", "a guess pins nothing", "a rejected recovery expels no member"],
)
def test_expulsions_of_both_sides_hold_and_the_winners_pins_come_first(theirs, pinned):
    keys = merge_of({"keys": OUR_KEYS}, {"keys": THEIR_KEYS, **theirs}).keys
    assert (keys.pinned, keys.expelled) == (pinned, {b"one", b"two"})


@pytest.mark.parametrize(
    ("one", "other", "salt"),
    [
        (b"", b"", b""),
        (b"salt", b"", b"salt"),
        (b"salt", b"salt", b"salt"),
        (b"salt", b"sand", blake3(b"saltsand").digest(4)),
    ],
)
def test_two_gossip_salts_give_a_third(one, other, salt):
    sides = [{"keys": NodeKeys(gossip_salt=each)} for each in (one, other)]
    assert merge_of(*sides).keys.gossip_salt == merge_of(*sides[::-1]).keys.gossip_salt == salt


def test_gossip_salt_of_a_guess_is_ignored():
    assert merge_of({"keys": OUR_KEYS}, {"keys": THEIR_KEYS, **GUESS}).keys.gossip_salt == b"ours"


A, B, NONE = store_keys("A"), store_keys("B"), StoreKeys()
#: {case: (the keys that the winner has had, those of the loser, the merged keys)}
STORE_KEYS = {
    "none": ([NONE], [NONE], NONE),
    "only the winner's": ([A], [NONE], A),
    "only the loser's": ([NONE], [B], B),
    "none in use yet": ([store_keys("A", 1, 0)], [store_keys("A", 1, 0)], store_keys("A", 1, 0)),
    "the winner uses a newer key": ([store_keys("A", 2, 2)], [store_keys("A", 2, 1)], store_keys("A", 2, 2)),
    "the loser uses a newer key": ([store_keys("A", 2, 1)], [store_keys("A", 2, 2)], store_keys("A", 2, 2)),
    "the winner encrypts all": ([replace(A, is_for_all=True)], [A], replace(A, is_for_all=True)),
    "the loser encrypts all": ([A], [replace(A, is_for_all=True)], replace(A, is_for_all=True)),
    "two sets": (
        [store_keys("A", 2, 1)],
        [store_keys("B", 2, 2)],
        store_keys("A", 2, 1, others=(key_set("B", 2),)),
    ),
    "only the loser's set is in use": ([store_keys("A", 1, 0)], [B], replace(B, others=(key_set("A"),))),
    "sets of earlier forks": (
        [replace(A, others=(key_set("C"),))],
        [replace(A, others=(key_set("C"), key_set("D")))],
        replace(A, others=(key_set("C"), key_set("D"))),
    ),
    "the winner has rotated": ([A, B], [A], B),
    "the loser has rotated": ([A], [A, B], B),
    "the loser has begun a rotation": ([A], [A, store_keys("B", 2, 0)], store_keys("B", 2, 1)),
    "the winner has begun a rotation": (
        [store_keys("A", 3, 0), store_keys("B", 2, 0)],
        [store_keys("A", 3, 3)],
        store_keys("B", 2, 2),
    ),
    "each has ended the other's set": ([B, A], [A, B], replace(A, others=(key_set("B"),))),
    "the only set stays although it was ended": ([A, NONE], [A], A),
    "the loser has given up the winner's master key": (
        [A],
        [replace(B, given_up=("A",))],
        replace(B, others=(key_set("A"),), given_up=("A",)),
    ),
    "each has given up the other's master key": (
        [replace(A, given_up=("B", "D"))],
        [replace(B, given_up=("A", "C"))],
        replace(A, others=(key_set("B"),), given_up=("B", "C", "D")),
    ),
}


@pytest.mark.parametrize("case", STORE_KEYS)
def test_every_set_of_store_keys_stays_unless_it_was_rotated(case):
    ours, theirs, expected = STORE_KEYS[case]
    state = merged(having_had(*ours), having_had(*theirs))
    assert (state.store_keys, state.required_wire) == (expected, 8 if expected.others else 0)
