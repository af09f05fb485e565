"""What the erasure code needs from a ring, and over what its fragments are spread."""

import pytest

from dynafs.core.ring import Member
from dynafs.core.ring.change import Change
from dynafs.core.ring.holders import check_code, in_domains, place_holders, slot_loads_max
from dynafs.errors import ChangeRefused
from tests.support.rings import members_of, ring_of

pytestmark = pytest.mark.everyday

ON, OFF = Change("code", "", code="4+2"), Change("code", "", code="off")
LEAVE = Change("leave", "d")
HARMLESS = [Change("weight", node, weight=2.0) for node in "ab"]


def ring_on(disks, owners="abc", holders="", code=""):
    return ring_of(owners, holders, members=members_of("abcd", disks=disks), code=code)


@pytest.mark.parametrize(
    ("ring", "changes"),
    [
        (ring_on("1123"), [ON]),
        (ring_on("1123"), [LEAVE]),
        (ring_on("1122"), [ON, Change("join", "x")]),
        (ring_on("1234", "ab"), [ON, Change("copies", "", copies=3)]),
        (ring_on("1234", "abc", "aabbcc", "4+2"), [LEAVE]),
        # The nodes have turned out to share disks, and the change makes it no worse.
        (ring_on("1122", "abc", "aabbcc", "4+2"), [LEAVE]),
        (ring_on("1234", "ab", "aabbcc", "4+2"), [OFF]),
    ],
)
def test_code_is_allowed_with_three_disks_and_three_replicas(ring, changes):
    check_code(ring, changes)


@pytest.mark.parametrize(
    ("ring", "change", "problem"),
    [
        (ring_on("1122"), ON, "there would be 2; add a disk or a machine first"),
        (ring_on("1123", "abc", "aabbcc", "4+2"), LEAVE, "there would be 2; stage a node on another disk"),
        (ring_on("1123", "abc", "aabbcc"), LEAVE, "there would be 2; stage a node on another disk"),
        (ring_on("1234", "ab"), ON, "needs 3 replicas of records and small chunks, but the ring keeps 2"),
    ],
)
def test_refusal_names_the_last_change_and_the_remedy(ring, change, problem):
    with pytest.raises(ChangeRefused, match=problem) as caught:
        check_code(ring, [*HARMLESS, change])
    assert caught.value.evidence == {"change": str(change)}


@pytest.mark.parametrize(("zones", "domains"), [("xyzz", ["x", "y", "z", "z"]), ("xyyy", ["m", "m", "/1", "d"])])
def test_machines_or_disks_stand_in_for_fewer_than_three_zones(zones, domains):
    places = [("m", "1"), ("m", "2"), ("", "1"), ("", "")]
    members = tuple(Member(node, zone, 1, "", *place) for node, zone, place in zip("abcd", zones, places, strict=True))
    assert [one.zone for one in in_domains(members)] == domains


@pytest.mark.parametrize(
    ("members", "loads"),
    [
        (members_of("abc"), [16] * 3),
        (members_of("abcd"), [14] * 4),
        (members_of("abcd", "xxyz"), [8, 8, 16, 16]),
        (members_of("abcdefg"), [7] * 7),
        (members_of("abc", "xxx", "111"), [16] * 3),
    ],
)
def test_bound_on_slots_allows_one_more_for_each_half_of_a_node(members, loads):
    bounds = slot_loads_max(members, 8)
    assert bounds == dict(zip("abcdefg", loads, strict=False))
    slots = [node for row in place_holders(members, 8) for node in row]
    assert all(slots.count(node) <= bound for node, bound in bounds.items())
