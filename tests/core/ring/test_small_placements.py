"""The rules of placement on many small clusters with uneven zones, disks and weights, and after their changes."""

import math
import random
from collections import Counter

import pytest
from blake3 import blake3

from dynafs.core.ring import Member, place
from dynafs.core.ring.change import Change
from dynafs.core.ring.plan import make_plan
from dynafs.core.ring.shares import fair_shares
from dynafs.errors import RingError, RingTooSmall
from tests.support.rings import members_of, ring_of

pytestmark = pytest.mark.everyday

PARTITIONS = 16
WEIGHTS = (0.5, 1.0, 1.0, 3.0)


def drawn_members(rng):
    """Return the nodes of four to eight disks, some of which are shared."""
    zones = "wxyz"[: rng.randint(1, 4)]
    members = []
    for disk in "abcdefgh"[: rng.randint(4, 8)]:
        zone = rng.choice(zones)
        for number in range(rng.choice((1, 1, 1, 2))):
            members.append(Member(f"{disk}{number}", zone, rng.choice(WEIGHTS), machine=disk, disk=disk))
    return tuple(members)


def drawn_plans(seed, *first_changes):
    """Yield the plan that founds a cluster, and those of one change of each kind."""
    rng = random.Random(seed)
    ring = place(drawn_members(rng), PARTITIONS, 3 if first_changes else rng.randint(1, 3))
    plan = make_plan(ring, first_changes, 2)
    yield plan
    nodes = rng.sample(sorted(ring.zones), 4)
    changes = [
        Change("join", "new", weight=rng.choice(WEIGHTS), zone=rng.choice("wxyz")),
        Change("leave", nodes[0]),
        Change("replace", nodes[1], "successor"),
        Change("weight", nodes[2], weight=rng.choice((0.1, 8.0))),
        Change("zone", nodes[3], zone=rng.choice("wxyz")),
        Change("copies", "", copies=ring.n + 1),
    ]
    for change in rng.sample(changes, len(changes)):
        if change.kind != "leave" or len(set(plan.after.disks.values())) > 4:
            plan = make_plan(plan.after, [change], plan.after.epoch + 1)
            yield plan


def most_in_one(row, domains):
    return max(Counter(domains[node] for node in row).values())


def fewest_in_one_zone(ring):
    """Return how many replicas the fullest zone gets if they are dealt out to the zones' disks in turn."""
    disks = Counter(zone for zone, _ in {(one.zone, one.disk_id) for one in ring.members})
    turns = sorted(turn for count in disks.values() for turn in range(1, count + 1))
    return turns[ring.n - 1]


def check_owners(ring, seed):
    limit = fewest_in_one_zone(ring)
    for row in ring.owners:
        assert most_in_one(row, ring.disks) == 1, seed
        assert most_in_one(row, ring.zones) <= limit, seed
    for node, share in fair_shares(ring.members, PARTITIONS, ring.n).items():
        assert share - 2 < ring.loads[node] <= share + 1 + 1e-6, (seed, node)


def check_holders(ring, seed):
    for row in ring.holders:
        assert most_in_one(row, ring.disks) <= 2, seed
        assert len(set(ring.zones.values())) < 3 or most_in_one(row, ring.zones) <= 2, seed


def digest_of(plans):
    return blake3(" ".join(plan.hash for plan in plans).encode()).hexdigest()[:16]


#: Nodes of different releases must found the same ring, and arrive at the same hash for a plan. These digests are from
#: release 1.0.0.
@pytest.mark.parametrize(
    ("first_seed", "digest"),
    [
        (0, "1751ba6b4144c289"),
        (10, "4189476451349814"),
        (20, "ffd39b697bda40f9"),
        (30, "5518e2e485899727"),
        (40, "9768982cf52ee09e"),
        (50, "ed75764804b7e407"),
    ],
)
def test_replicas_stay_apart_and_balanced_where_earlier_releases_put_them(first_seed, digest):
    plans = []
    for seed in range(first_seed, first_seed + 10):
        for plan in drawn_plans(seed):
            check_owners(plan.after, seed)
            plans.append(plan)
    assert digest_of(plans) == digest


@pytest.mark.parametrize(
    ("first_seed", "digest"), [(0, "28f26c4e99f6afb9"), (10, "c553056379fa8767"), (20, "119154ac633a4f68")]
)
def test_fragments_stay_apart_where_earlier_releases_put_them(first_seed, digest):
    plans = []
    for seed in range(first_seed, first_seed + 10):
        for plan in drawn_plans(seed, Change("code", "", code="4+2")):
            check_holders(plan.after, seed)
            plans.append(plan)
    assert digest_of(plans) == digest


def test_first_ring_gives_every_node_its_share_rounded_up_or_down():
    for seed in range(30):
        ring = place(drawn_members(random.Random(seed)), PARTITIONS, 3)
        for node, share in fair_shares(ring.members, PARTITIONS, 3).items():
            assert abs(ring.loads[node] - share) <= 1 + 1e-6, (seed, node)
        assert (ring.epoch, place(ring.members, PARTITIONS, 3, ring).owners) == (1, ring.owners), seed


@pytest.mark.parametrize("sharing", [{"zones": "xxyz"}, {"disks": "1123"}], ids=["zone", "disk"])
def test_owners_that_turn_out_to_be_together_are_parted(sharing):
    ring = place(members_of("abcd", **sharing), 2, 3, ring_of("abc abd"))
    assert ring.owner_sets <= {frozenset("acd"), frozenset("bcd")}


def test_ring_with_too_few_disks_can_change_but_cannot_be_founded_or_get_more_replicas():
    members = members_of("abcd", disks="1122")
    short = ring_of("abc", members=members)
    assert place(members, 1, 3, short).owner_sets == {frozenset("abc")}
    for n, previous in ((3, None), (3, ring_of("abc")), (4, short)):
        with pytest.raises(RingError, match=f"{n} replicas need {n} disks, but the 4 nodes share 2"):
            place(members, 1, n, previous)


@pytest.mark.parametrize("weight", [0, -1, math.inf, math.nan])
def test_every_member_needs_a_finite_weight_above_0(weight):
    with pytest.raises(RingError, match="every member needs a weight above 0"):
        place(members_of("ab", weights=(1, weight)), 2, 1)


def test_impossible_ring_is_refused_with_its_reason():
    with pytest.raises(RingTooSmall) as caught:
        place(members_of("ab"), 2, 3)
    assert caught.value.evidence == {"nodes": 2, "n": 3}
    with pytest.raises(RingError, match="two members share a name"):
        place(members_of("aab", zones="xyz"), 2, 1)
    with pytest.raises(RingError, match="the number of partitions is fixed"):
        place(members_of("ab"), 4, 1, ring_of("a b"))


def test_first_ring_of_more_nodes_than_are_tried_in_hash_order_is_that_of_earlier_releases():
    members = tuple(Member(f"n{number}", f"z{number % 3}") for number in range(40))
    assert place(members, 64, 3).digest.hex() == "2d053c9cf6d15dfc9f391a8d754bdb81"
