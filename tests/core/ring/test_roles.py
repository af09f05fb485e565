"""Who votes, serves reads, takes writes and pulls data in each step of a ring change."""

from itertools import combinations

import pytest

from dynafs.core.ring.transition import Absence
from tests.support.rings import moving, ring_of, stable, switched, table

pytestmark = pytest.mark.everyday

#: Node e replaces a. Partition 1 only changes its order, and partition 3 stays as it is.
OLD = ring_of("abc bcd acd bcd")
NEW = ring_of("ebc dcb ebd bcd")
#: In partition 0, e gains two slots. In partition 1, b and c swap theirs. In partition 3, e gains one.
OLD_CODED = ring_of("abc bcd acd bcd", "aabbcc bcbcdd bbccdd bbccda")
NEW_CODED = ring_of("ebc dcb ebd bcd", "eebbcc cbbcdd bbccdd bbccde")


def subsets(items):
    return [set(some) for size in range(len(items) + 1) for some in combinations(items, size)]


def by_node(partitions_of):
    return {node: partitions_of(node) for node in "abcde" if partitions_of(node) != []}


@pytest.mark.parametrize(
    ("state", "nodes", "voters", "lost"),
    [
        (stable(OLD), "abcd", "abcd", ""),
        (stable(OLD, away={"a": Absence(1)}), "abcd", "abcd", ""),
        (moving(OLD, NEW), "abcde", "abcd", ""),
        (switched(OLD, NEW), "abcde", "abcd", ""),
        (moving(OLD, NEW, is_recovery=True), "abcde", "bcde", "a"),
        (switched(OLD, NEW, is_recovery=True), "abcde", "bcde", "a"),
    ],
)
def test_old_members_vote_until_a_change_ends_unless_it_is_a_recovery(state, nodes, voters, lost):
    assert (state.nodes, state.voters, state.lost) == (tuple(nodes), list(voters), list(lost))


def test_returning_member_is_no_longer_out():
    assert stable(OLD, away={"a": Absence(1, returning_at=5), "b": Absence(2)}).out == ["b"]


@pytest.mark.parametrize(
    ("state", "readers", "writers"),
    [
        (stable(OLD), OLD, ["abc", "bcd", "acd", "bcd"]),
        (moving(OLD, NEW), OLD, ["abc ebc", "bcd", "acd ebd", "bcd"]),
        (switched(OLD, NEW), NEW, ["abc ebc", "bcd", "acd ebd", "bcd"]),
        (moving(ring_of("a b"), ring_of("ab ba")), ring_of("a b"), ["a ab", "b ba"]),
    ],
)
def test_reads_move_at_the_switch_while_writes_go_to_both_sets_of_owners(state, readers, writers):
    partitions = range(len(writers))
    assert tuple(map(state.readers, partitions)) == readers.owners
    assert list(map(state.writers, partitions)) == list(map(table, writers))


def test_all_new_owners_pull_a_partition_but_only_newcomers_gain_it():
    state = moving(OLD, NEW)
    assert by_node(state.copy_pulls) == by_node(state.pulls) == {"b": [0, 2], "c": [0], "d": [2], "e": [0, 2]}
    assert by_node(state.gains) == {"b": [2], "e": [0, 2]}
    assert by_node(state.fills) == {}


def test_holder_pulls_each_partition_in_which_it_gets_another_slot():
    state = moving(OLD_CODED, NEW_CODED)
    assert by_node(state.fills) == {"b": [1], "c": [1], "e": [0, 3]}
    assert by_node(state.pulls) == {"b": [0, 1, 2], "c": [0, 1], "d": [2], "e": [0, 2, 3]}
    assert by_node(state.gains) == {"b": [1, 2], "c": [1], "e": [0, 2, 3]}


@pytest.mark.parametrize("state", [stable(OLD_CODED), switched(OLD_CODED, NEW_CODED), moving(OLD, OLD_CODED)])
def test_nothing_is_pulled_after_the_switch_or_for_the_first_holders(state):
    assert by_node(state.pulls) == by_node(state.gains) == {}


def test_data_is_pulled_from_the_old_owners_and_in_a_recovery_from_everyone_left():
    assert set(moving(OLD, NEW).sources(2)) == set("acd")
    assert set(moving(OLD, NEW, is_recovery=True).sources(2)) == set("bcde")


def test_switch_waits_for_each_slot_and_for_one_node_of_each_read_quorum():
    state = moving(ring_of("abc abc", "aabbcc aabbcc"), ring_of("abc abd", "ddbbce aabbcd"))
    slots = {(0, "d"), (0, "e"), (1, "d")}
    for done in subsets([*slots, (1, "a"), (1, "b"), (1, "c")]):
        for r in (1, 2, 3):
            quorums = [{(1, node) for node in quorum} for quorum in combinations("abd", r)]
            assert state.is_pulled(done, r) == (slots <= done and all(one & done for one in quorums)), (done, r)


def test_switch_to_more_replicas_counts_the_quorums_of_the_new_ring():
    state = moving(ring_of("a"), ring_of("abc"))
    for done in subsets([(0, node) for node in "abc"]):
        assert state.is_pulled(done, 2) == (len(done) >= 2), done


@pytest.mark.parametrize(("is_recovery", "gone"), [(False, set()), (True, {"a"})])
def test_last_step_waits_for_the_old_owners_except_those_that_a_recovery_gave_up(is_recovery, gone):
    state = switched(OLD, NEW, is_recovery=is_recovery)
    for knowing in subsets("abcde"):
        for r in (1, 2, 3):
            quorums = [set(quorum) for owners in OLD.owners for quorum in combinations(owners, r)]
            assert state.is_known_to_enough(knowing, r) == all(one & (knowing | gone) for one in quorums), (knowing, r)
