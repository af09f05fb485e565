"""Nodes that share a disk."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.machines import Location, relocated
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.shares import fair_shares
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView
from dynafs.core.wire.ring import decode_ring_state, encode_ring_state
from dynafs.errors import RingError

#: For each machine, the number of nodes on each of its disks.
LAYOUTS = st.lists(st.lists(st.integers(1, 3), min_size=1, max_size=3), min_size=1, max_size=4)


def members_of(layout):
    return tuple(
        Member(f"m{m}-{d}{i}", f"m{m}", machine=f"m{m}", disk=str(d))
        for m, disks in enumerate(layout)
        for d, count in enumerate(disks)
        for i in range(count)
    )


@given(LAYOUTS, LAYOUTS, st.integers(1, 3))
def test_owners_and_fallbacks_are_on_distinct_disks_and_loads_are_fair(before, after, n):
    n = min(n, *(sum(map(len, layout)) for layout in (before, after)))
    first = place(members_of(before), 64, n)
    for ring in (first, place(members_of(after), 64, n, first, 2)):
        view = RingView(RingState.first(ring))
        for key in (bytes([byte]) * 32 for byte in range(0, 256, 4)):
            disks = [node[:-1] for node in (*view.owners(key), *view.fallbacks(key))]
            assert len(set(disks)) == len(disks)
        assert all(abs(ring.loads[node] - share) < 2 for node, share in fair_shares(ring.members, 64, n).items())


def test_more_nodes_give_a_disk_no_more_data():
    assert list(place(members_of([[1, 4]]), 64, 1).loads.values()) == [32, 8, 8, 8, 8]


def test_copies_need_disks():
    with pytest.raises(RingError, match="3 replicas need 3 disks, but the 6 nodes share 2"):
        place(members_of([[3], [3]]), 64, 3)


@given(LAYOUTS, st.integers(2, 3))
def test_a_ring_whose_nodes_turn_out_to_share_disks_can_change(layout, n):
    members = members_of(layout)
    plain = place(tuple(replace(one, disk="") for one in members), 64, min(n, len(members)))
    plan = make_plan(replace(plain, members=members), [Change("weight", members[0].node, weight=2.0)], 2)
    assert (plan.after.disks, plan.imbalance < 1) == ({one.node: one.disk_id for one in members}, True)
    assert sum(fair_shares(members, 64, plain.n).values()) == pytest.approx(64 * plain.n)
    if (disks := sum(map(len, layout))) >= plain.n:
        assert all(len({node[:-1] for node in owners}) == plain.n for owners in plan.after.owners)
    elif len(members) > plain.n:
        with pytest.raises(RingError, match=f"nodes share {disks}"):
            place(members, 64, plain.n + 1, plan.after)


def test_locations_are_stored_but_change_no_digest_and_the_next_plan_obeys_them():
    members = members_of([[2, 1]])
    plain = RingState.first(place(tuple(replace(one, machine="", disk="") for one in members), 64, 2))
    locations = {one.node: Location(one.machine, one.disk) for one in members}
    located = decode_ring_state(encode_ring_state(relocated(plain, locations)))
    assert (located.ring.digest, relocated(located, locations)) == (plain.ring.digest, None)
    assert make_plan(located.ring, [Change("weight", "m0-10", weight=1.0)], 2).after.loads["m0-10"] == 64
