"""The descent through trees, against peers that are sets of leaves."""

import asyncio
import random
from bisect import bisect_left

import pytest

from dynafs.background.anti_entropy.tree_descent import Descent, Ranges
from dynafs.core.ring import LEAF_COUNT

PAGE_RANGES = 128


class Peers:
    """Each peer shares all partitions, and differs in some leaves."""

    def __init__(self, partitions: int, **leaves_of: list[int]) -> None:
        self.leaves_of, self.pages = {node: sorted(leaves) for node, leaves in leaves_of.items()}, []
        shared = dict.fromkeys(leaves_of, range(partitions))
        self.descent = Descent(shared, LEAF_COUNT // partitions, self.compare, lambda: PAGE_RANGES)

    def differs(self, node: str, first: int, span: int) -> bool:
        return bisect_left(self.leaves_of[node], first) < bisect_left(self.leaves_of[node], first + span)

    async def compare(self, page: Ranges) -> dict[int, list[str]]:
        assert list(page.peers) == sorted(page.peers)
        self.pages.append(page)
        await asyncio.sleep(0)
        found = {at: [one for one in nodes if self.differs(one, at, page.span)] for at, nodes in page.peers.items()}
        return {first: nodes for first, nodes in found.items() if nodes}


@pytest.mark.parametrize("partitions", [1, 64, 1024, 4096, LEAF_COUNT])
@pytest.mark.parametrize("count", [0, 1, 700])
async def test_each_leaf_that_differs_is_found_once_with_all_its_peers(partitions: int, count: int) -> None:
    leaves = random.Random(count).sample(range(LEAF_COUNT), count)
    peers, batches = Peers(partitions, n1=leaves[: count * 2 // 3], n2=leaves[count // 3 :]), []

    async def take_batches() -> None:
        while await peers.descent.find(16):
            batches.append(peers.descent.found.take(16))
            await asyncio.sleep(0)

    await asyncio.gather(*(take_batches() for _ in range(3)))
    expected = [(leaf, [node for node in ("n1", "n2") if peers.differs(node, leaf, 1)]) for leaf in sorted(leaves)]
    assert [one for batch in batches for one in batch.peers.items()] == expected
    assert sum(batch.part for batch in batches) <= 1.000001
    assert sum(batch.part for batch in batches) + peers.descent.found.part == pytest.approx(1)


@pytest.mark.parametrize("count", [300, 3000, LEAF_COUNT])
async def test_first_leaves_come_early_and_cost_no_extra_requests(count: int) -> None:
    peers = Peers(1024, n1=random.Random(count).sample(range(LEAF_COUNT), count))
    assert await peers.descent.find(8)
    assert len(peers.pages) <= 6
    await peers.descent.find(LEAF_COUNT)
    short_spans = [page.span for page in peers.pages if len(page.peers) < PAGE_RANGES]
    assert len(short_spans) == len(set(short_spans))
