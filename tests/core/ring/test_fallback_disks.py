"""A fallback counts as a copy, so it shares its disk with no owner and no other fallback."""

from itertools import combinations_with_replacement

import pytest

from dynafs.core.ring import Member, place
from dynafs.core.ring.transition import RingState
from dynafs.core.ring.view import RingView

pytestmark = pytest.mark.everyday

PARTITIONS = 64


@pytest.mark.parametrize("n", [1, 2, 3])
def test_each_disk_among_the_candidates_is_used_exactly_once(n):
    for counts in combinations_with_replacement((1, 3), 4):
        disk_of = {f"n{disk}{number}": str(disk) for disk, count in enumerate(counts) for number in range(count)}
        members = tuple(Member(node, "m", machine="m", disk=disk) for node, disk in disk_of.items())
        view = RingView(RingState.first(place(members, PARTITIONS, n)))
        for partition in range(PARTITIONS):
            used = [disk_of[node] for node in (*view.owners_of(partition), *view.fallbacks_of(partition))]
            assert sorted(used) == sorted({disk_of[node] for node in view.owners_and_fallbacks_of(partition)}), counts
