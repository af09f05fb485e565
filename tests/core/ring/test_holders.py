"""The holders of fragments: where they are, what moves, and when a code is refused."""

import random
from collections import Counter

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.recovery import recovered
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state
from dynafs.errors import ChangeRefused, RequestInvalid

ON, OFF = Change("code", "", code="4+2"), Change("code", "", code="off")
PARTITIONS = 128


def founded(*disks, n=3, nodes_per_disk=1):
    members = tuple(
        Member(f"m{machine}-{disk}{node}", f"m{machine}", machine=f"m{machine}", disk=f"d{disk}")
        for machine, count in enumerate(disks)
        for disk in range(count)
        for node in range(nodes_per_disk)
    )
    return RingState.first(place(members, PARTITIONS, n))


def moving(state, *changes):
    for change in changes:
        state = state.staging(change)
    return state.moving_to(make_plan(state.ring, state.staged, state.epoch_max + 1).after)


def after(state, *changes):
    return moving(state, *changes).advanced().advanced()


def most_slots(ring, domains):
    return max(max(Counter(domains[node] for node in nodes).values()) for nodes in ring.holders)


def moved_slots(before, later):
    rows = zip(before.ring.holders, later.ring.holders, strict=True)
    return sum(old != new for row in rows for old, new in zip(*row, strict=True))


@pytest.mark.everyday
@pytest.mark.parametrize("nodes_per_disk", [1, 2])
@pytest.mark.parametrize(
    ("disks", "per_machine", "per_disk"),
    [((1, 1, 1), 2, 2), ((1,) * 5, 2, 2), ((2, 2, 2), 2, 1), ((3,) * 4, 2, 1), ((1,) * 6, 1, 1), ((2,) * 7, 1, 1)],
)
def test_slots_are_spread_and_balanced(disks, per_machine, per_disk, nodes_per_disk):
    ring = after(founded(*disks, nodes_per_disk=nodes_per_disk), ON).ring
    assert (most_slots(ring, ring.zones), most_slots(ring, ring.disks)) == (per_machine, per_disk)
    assert all(abs(ring.slot_loads[node] - 6 * PARTITIONS / len(ring.members)) <= 2 for node in ring.zones)


@pytest.mark.everyday
@pytest.mark.parametrize("disks", [(1, 1, 1), (1,) * 4, (2, 2, 2), (1,) * 7])
def test_join_moves_slots_only_to_the_newcomer(disks):
    state = after(founded(*disks), ON)
    later = after(state, Change("join", "new", zone="new"))
    assert 0 < moved_slots(state, later) <= 1.05 * later.ring.slot_loads["new"]


@pytest.mark.parametrize("seed", range(12))
def test_random_changes_keep_two_slots_per_zone_and_switching_the_code_moves_nothing(seed):
    rng = random.Random(seed)
    state = after(founded(*rng.choices([1, 1, 2, 3], k=rng.randint(3, 6)), nodes_per_disk=rng.randint(1, 2)), ON)
    for number in range(4):
        node, new = rng.choice(state.nodes), f"x{number}"
        join = Change("join", new, zone=f"m{rng.randrange(8)}")
        state = after(state, rng.choice([join, Change("replace", node, new), Change("weight", node, weight=2.5)]))
        assert most_slots(state.ring, state.ring.zones) <= 2
        assert moved_slots(state, after(state, OFF)) == 0
        assert decode_ring_state(encode_ring_state(state)) == state


@pytest.mark.everyday
def test_switch_waits_for_every_new_holder():
    state = moving(after(founded(2, 2, 2), ON), Change("join", "new", zone="new"))
    done = {(partition, node) for node in state.nodes for partition in state.pulls(node)}
    assert state.is_pulled(done, 2)
    assert not state.is_pulled(done - {(state.fills("new")[0], "new")}, 2)


@pytest.mark.everyday
def test_nothing_is_coded_while_the_change_can_be_cancelled():
    state = moving(founded(1, 1, 1), ON)
    assert not RingView(state).is_coding
    assert not any(map(state.pulls, state.nodes))
    assert RingView(state.advanced().advanced()).is_coding


@pytest.mark.everyday
def test_refusals_name_their_cause():
    coded = after(founded(1, 1, 1, nodes_per_disk=2), ON)
    coded = after(coded, Change("leave", "m2-01"))
    for state, change, cause in [
        (founded(1, 1, n=2, nodes_per_disk=2), ON, "need 3 disks"),
        (founded(1, 1, 1, n=2), ON, "stage copies 3"),
        (founded(1, 1, 1), OFF, "off already"),
        (coded, ON, "already"),
        (coded, Change("leave", "m2-00"), "need 3 disks"),
        (after(coded, OFF), Change("leave", "m2-00"), "wait for the conversion"),
        (coded, Change("code", "", code="8+3"), r"must be 4\+2 or off"),
    ]:
        with pytest.raises((ChangeRefused, RequestInvalid), match=cause):
            state.staging(change)


@pytest.mark.everyday
def test_recovery_into_two_zones_keeps_the_code_and_the_slots_of_survivors():
    state = after(founded(2, 2, 5), ON)
    survivors = [node for node in state.nodes if not node.startswith("m2")]
    later = recovered(state, survivors, [], {}).advanced().advanced()
    assert (later.ring.code, moved_slots(state, later), later.required_wire) == ("4+2", 2 * PARTITIONS, 7)
    assert most_slots(later.ring, later.ring.disks) == 2


@pytest.mark.everyday
@pytest.mark.parametrize("nodes_per_disk", [1, 2])
@pytest.mark.parametrize(
    ("disks", "per_machine", "per_disk"),
    [((3,), 6, 2), ((5,), 6, 2), ((6,), 6, 1), ((9,), 6, 1), ((2, 1), 4, 2), ((2, 2), 3, 2), ((4, 4), 3, 1)],
)
def test_slots_are_spread_over_fewer_than_three_zones(disks, per_machine, per_disk, nodes_per_disk):
    ring = after(founded(*disks, nodes_per_disk=nodes_per_disk), ON).ring
    assert (most_slots(ring, ring.zones), most_slots(ring, ring.disks)) == (per_machine, per_disk)
    assert all(abs(ring.slot_loads[node] - 6 * PARTITIONS / len(ring.members)) <= 4 for node in ring.zones)


@pytest.mark.everyday
@pytest.mark.parametrize("zones", ["aaa", "aab"])
def test_three_machines_in_fewer_zones_get_two_slots_each(zones):
    moves = [Change("zone", f"m{machine}-00", zone=zone) for machine, zone in enumerate(zones)]
    ring = after(founded(4, 2, 1), *moves, ON).ring
    assert most_slots(ring, {one.node: one.machine for one in ring.members}) == 2


@pytest.mark.everyday
def test_fragments_spread_to_machines_that_join():
    state = after(founded(4), ON)
    for machine, per_machine in (("x", 3), ("y", 2)):
        joins = [Change("join", f"{machine}{disk}", zone=machine, machine=machine, disk=disk) for disk in "123"]
        later = after(state, *joins)
        assert most_slots(later.ring, later.ring.zones) == per_machine
        assert moved_slots(state, later) <= 1.25 * per_machine * PARTITIONS
        state = later


@pytest.mark.parametrize("seed", range(12))
def test_random_changes_in_few_zones_keep_two_slots_per_disk(seed):
    rng = random.Random(seed)
    state = after(founded(rng.randint(3, 6), nodes_per_disk=rng.randint(1, 2)), ON)
    for number in range(5):
        node, machine = rng.choice(state.nodes), f"m{rng.randrange(4)}"
        join = Change("join", f"x{number}", zone=rng.choice(["m0", "m1"]), machine=machine, disk=f"x{number}")
        leaves = [Change("leave", node)] * (len(set(state.ring.disks.values())) > 3)
        state = after(state, rng.choice([join, Change("weight", node, weight=2.5), *leaves]))
        assert most_slots(state.ring, state.ring.disks) <= 2
        assert moved_slots(state, after(state, OFF)) <= 2
