"""Fair shares: by weight, as far as nodes, disks and zones have room."""

import pytest

from dynafs.core.ring.shares import fair_shares, loads_max, zone_copies_max, zone_sizes
from tests.support.rings import members_of

pytestmark = pytest.mark.everyday

NODES = "abcdefg"
PARTITIONS = 60


def cluster(zones, disks="", weights=()):
    return members_of(NODES[: len(zones)], zones, disks, weights)


def test_zones_are_counted_by_their_nodes():
    assert zone_sizes(cluster("xyxxz")) == {"x": 3, "y": 1, "z": 1}


@pytest.mark.parametrize(
    ("zones", "disks", "limits"),
    [
        ("xyz", "", [1, 1, 1]),
        ("xxx", "", [1, 2, 3]),
        ("xxyy", "", [1, 1, 2, 2]),
        ("xxxxy", "", [1, 1, 2, 3, 4]),
        ("xxyyzz", "", [1, 1, 1, 2, 2, 2]),
        ("xxxyyy", "123444", [1, 1, 2, 3]),
        ("xx", "11", [1, 2, 3]),
    ],
)
def test_zone_gets_no_more_copies_than_its_disks_and_the_other_zones_require(zones, disks, limits):
    assert [zone_copies_max(cluster(zones, disks), n) for n in range(1, len(limits) + 1)] == limits


@pytest.mark.parametrize(
    ("zones", "disks", "weights", "n", "shares"),
    [
        pytest.param("xyzw", "", (1, 1, 2, 2), 2, [20, 20, 40, 40], id="by weight"),
        pytest.param("xyz", "", (1, 2, 9), 3, [60, 60, 60], id="every node is full"),
        pytest.param("xxx", "", (9, 1, 2), 2, [60, 20, 40], id="a node is full"),
        pytest.param("xxxx", "", (90, 9, 1, 2), 3, [60, 60, 20, 40], id="a node fills up from another's surplus"),
        pytest.param("xxyz", "", (2, 4, 1, 2), 2, [20, 40, 20, 40], id="a zone is full"),
        pytest.param("xxyz", "", (10, 21, 10, 20), 2, [600 / 31, 1260 / 31, 20, 40], id="a zone is just full"),
        pytest.param("xxyyzw", "", (20, 40, 3, 3, 1, 2), 3, [20, 40, 30, 30, 20, 40], id="two zones fill up"),
        pytest.param("xxxy", "", (9, 1, 2, 0.1), 3, [60, 20, 40, 60], id="a node is full in a full zone"),
        pytest.param("xxxxy", "", (90, 9, 1, 2, 0.01), 4, [60, 60, 20, 40, 60], id="two nodes are full in a full zone"),
        pytest.param("xxyy", "", (20, 1, 2, 2), 3, [60, 24, 48, 48], id="a full node leaves its zone room"),
        pytest.param("xxx", "112", (1, 1, 1), 1, [15, 15, 30], id="a shared disk counts once"),
        pytest.param("xxx", "112", (1, 3, 4), 1, [5, 15, 40], id="a shared disk has the mean weight"),
        pytest.param("xxxx", "1123", (6, 12, 1, 2), 2, [20, 40, 20, 40], id="a shared disk is full"),
        pytest.param("xxxyz", "11234", (2, 2, 4, 1, 2), 2, [10, 10, 40, 20, 40], id="a shared disk in a full zone"),
        pytest.param("xxx", "111", (1, 1, 1), 2, [40, 40, 40], id="too few disks"),
    ],
)
def test_surplus_of_what_is_full_goes_to_the_others_by_weight(zones, disks, weights, n, shares):
    expected = dict(zip(NODES, shares, strict=False))
    assert fair_shares(cluster(zones, disks, weights), PARTITIONS, n) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("weights", "n", "loads"),
    [((1, 1, 1), 1, [6, 6, 6]), ((9, 1, 3), 2, [16, 5, 13]), ((0.1, 0.3, 1.2), 1, [2, 4, 13])],
)
def test_load_exceeds_a_share_by_at_most_one_and_never_the_partitions(weights, n, loads):
    assert loads_max(cluster("xyz", weights=weights), 16, n) == dict(zip("abc", loads, strict=True))
