"""The conditions for the steps of a ring change, against a model that lists every read quorum of every partition."""

from itertools import combinations

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.transition import RingState

pytestmark = pytest.mark.everyday

PARTITIONS = 16
NODES = [f"n{number}" for number in range(1, 8)]


def drawn_change(rng):
    """Return the first step of a change in which some nodes join and others leave."""
    before = rng.sample(NODES, rng.randint(3, 6))
    after = before
    while set(after) == set(before):
        after = rng.sample(NODES, rng.randint(3, 6))
    old = place(tuple(Member(node, "z") for node in sorted(before)), PARTITIONS, 3)
    new = place(tuple(Member(node, "z") for node in sorted(after)), PARTITIONS, 3, old, epoch=2)
    return RingState.first(old).moving_to(new)


def changing_partitions(state):
    return [one for one in range(PARTITIONS) if set(state.ring.owners[one]) != set(state.newest.owners[one])]


def test_every_new_owner_of_a_changing_partition_pulls_it_and_both_sets_get_its_writes(rng):
    for _ in range(20):
        state = drawn_change(rng)
        changing = changing_partitions(state)
        for node in NODES:
            assert state.pulls(node) == [one for one in changing if node in state.newest.owners[one]]
        for step in (state, state.advanced()):
            for partition in range(PARTITIONS):
                both = {frozenset(ring.owners[partition]) for ring in (state.ring, state.newest)}
                assert set(map(frozenset, step.writers(partition))) == both


def test_reads_switch_only_when_no_quorum_of_new_owners_could_miss_the_data(rng):
    for _ in range(20):
        state = drawn_change(rng)
        changing = changing_partitions(state)
        pulls = [(partition, node) for partition in changing for node in state.newest.owners[partition]]
        for r in (1, 2, 3):
            done = set()
            for pull in rng.sample(pulls, len(pulls)):
                done.add(pull)
                quorums = [
                    {(partition, node) for node in quorum}
                    for partition in changing
                    for quorum in combinations(state.newest.owners[partition], r)
                ]
                assert state.is_pulled(done, r) == all(quorum & done for quorum in quorums)


def test_change_ends_only_when_no_quorum_of_old_owners_could_miss_the_switch(rng):
    for _ in range(20):
        state = drawn_change(rng).advanced()
        order = rng.sample(NODES, len(NODES))
        for r in (1, 2, 3):
            quorums = [set(quorum) for owners in state.ring.owners for quorum in combinations(owners, r)]
            for count in range(len(order) + 1):
                knowing = set(order[:count])
                assert state.is_known_to_enough(knowing, r) == all(quorum & knowing for quorum in quorums)
