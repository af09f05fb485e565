"""Weights by size, and the rings that they lead to."""

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.shares import fair_shares
from dynafs.core.ring.weights import FileSystem, newcomer_weight, sizes_of, successor_weight, weights_by_size

pytestmark = pytest.mark.everyday

NEW = Member("new", "z")


def disks(weights, sizes, new_size=None):
    members = tuple(Member(f"n{i}", "z", weight) for i, weight in enumerate(weights))
    return members, {one.node: size for one, size in zip((*members, NEW), (*sizes, new_size), strict=True) if size}


@pytest.mark.parametrize(
    ("weights", "sizes", "size", "due"),
    [
        ([1, 1, 1], [1000, 1000, 1024], 980, 1),
        ([1, 0.001], [4, 4], 4, 1),
        ([100, 100, 1], [4, 4, 4], 8, 200),
        ([1, 1, 1], [1, 1, 10], 10, 1),
        ([1, 10, 10], [1, 10, None], 5, 5),
        ([1, 10, 10], [1, 10, 10], None, 10),
        ([1], [1e9], 1, 0.001),
    ],
)
def test_a_newcomer_is_weighed_on_the_scale_of_the_ring(weights, sizes, size, due):
    assert newcomer_weight(NEW, *disks(weights, sizes, size)) == due


@pytest.mark.parametrize(("former_size", "size", "due"), [(4, 4, 3), (None, 4, 3), (12, 4, 1), (None, 8, 2)])
def test_a_successor_keeps_the_weight_unless_its_size_differs(former_size, size, due):
    members, sizes = disks([3, 1, 1], [former_size, 4, 4], size)
    assert successor_weight(NEW, members[0], members, sizes) == due


@pytest.mark.parametrize("disk", ["", "named"])
def test_nodes_on_one_file_system_share_its_size(disk):
    members = (Member("a", "z", disk=disk), Member("b", "z", disk=disk), Member("c", "z"))
    systems = {"a": FileSystem("x", 100), "b": FileSystem("x", 100), "c": FileSystem("y", 300)}
    ring = reweighed(place(members, 64, 1), sizes_of(members, systems)).after
    assert fair_shares(ring.members, 64, 1) == pytest.approx({"a": 8, "b": 8, "c": 48}, rel=0.01)
    assert weights_by_size(ring.members, sizes_of(members, systems)) == {}
    assert weights_by_size(members, sizes_of(members, dict.fromkeys("abc", systems["a"]))) == {}


def reweighed(ring, sizes):
    weights = weights_by_size(ring.members, sizes)
    return make_plan(ring, [Change("weight", node, weight=weight) for node, weight in weights.items()], 3)


@pytest.mark.parametrize("sizes", [[10, 1, 1, 1, 10, 1], [1, 4, 4, 1, 1], [4, 10, 4, 10]])
def test_small_disks_need_no_room_to_give_up_data(sizes):
    members, by_node = disks([1] * len(sizes), sizes)
    plan = reweighed(make_plan(place(members, 64, 3), [Change("code", "", code="4+2")], 2).after, by_node)
    assert {by_node[move.to] for move in (*plan.moves, *plan.slot_moves)} == {max(sizes)}
    assert plan.imbalance < 0.1
