"""Weights by size, and the rings that they lead to."""

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.shares import fair_shares
from dynafs.core.ring.weights import FileSystem, is_about, newcomer_weight, sizes_of, successor_weight, weights_by_size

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
        ([1], [1], 1e9, 1e6),
        ([1], [3], 1, 0.333),
        ([2, 4], [1, 1], 10, 20),
        ([2, 4], [None, None], 10, 2),
        ([0.25, 0.5], [4, 4], 4, 0.5),
        ([0.5, 4], [4, 4], 4, 1),
        ([2, 3, 4], [4, 4, 4], 4, 3),
        ([2, 3, 4, 5, 6], [4] * 5, 4, 4),
        ([], [], 4, 1),
    ],
)
def test_a_newcomer_is_weighed_on_the_scale_of_the_ring(weights, sizes, size, due):
    assert newcomer_weight(NEW, *disks(weights, sizes, size)) == due


@pytest.mark.parametrize(
    ("former_size", "size", "due"), [(4, 4, 3), (None, 4, 3), (12, 4, 1), (None, 8, 2), (12, None, 3), (8, 8, 3)]
)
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


def test_sizes_within_five_percent_are_equal():
    assert [is_about(100, other) for other in (94, 96, 105, 106)] == [False, True, True, False]


def test_newcomer_gets_the_weight_of_the_first_equal_node_on_its_machine():
    places = [("k", 9), ("k", 9), ("", 9), ("", 9), ("m", 2), ("m", 3), ("m", 3)]
    members = [Member(f"n{number}", "z", weight, machine=machine) for number, (machine, weight) in enumerate(places)]
    assert newcomer_weight(Member("new", "z", machine="m"), members, {}) == 2
    assert newcomer_weight(NEW, members[3:], {}) == 3


@pytest.mark.parametrize(
    ("weights", "sizes", "due"),
    [([3, 1, 2], [None, 4, 8], 1), ([1, 3], [1, 8], 1.5), ([3], [2], 6)],
    ids=["one other size differs", "the others give the scale", "there are no others"],
)
def test_successor_of_another_size_is_weighed_like_a_newcomer(weights, sizes, due):
    members, by_node = disks(weights, sizes, 4)
    assert successor_weight(NEW, members[0], members, by_node) == due


def test_named_disk_has_the_mean_size_of_its_nodes_and_unknown_sizes_are_left_out():
    members = [Member(node, "z", disk="1") for node in "abc"] + [Member("d", "z"), Member("e", "z")]
    systems = {
        "a": FileSystem("x", 120),
        "b": FileSystem("x", 120),
        "c": FileSystem("y", 50),
        "d": FileSystem("x", 120),
    }
    assert sizes_of(members, systems) == {"a": 90, "b": 90, "c": 150, "d": 60}


def test_only_weights_that_differ_from_the_median_scale_are_corrected():
    assert weights_by_size(*disks([2, 2, 2.05, 2, 9, 7], [4, 4, 4, 8, 4, None])) == {"n3": 4, "n4": 2}
    assert weights_by_size(*disks([1, 2], [None, None])) == {}
