"""The share of a node that searches get, in virtual time."""

import asyncio

import pytest

from dynafs.cluster.replica import nominations
from dynafs.core.files.criteria import Criteria
from dynafs.core.wire.messages.search import Nominate
from dynafs.core.wire.messages.trash import ReadTimes
from tests.support.versioned_world import BUCKET, run_with_bucket

SLICE_S = 0.01


@pytest.mark.everyday
@pytest.mark.parametrize(("is_busy", "share"), [(False, 1), (True, 0.5)])
def test_searches_take_turns_and_leave_a_busy_node_half_of_its_time(is_busy, share, monkeypatch):
    monkeypatch.setattr(nominations, "SLICE_ROWS", 1)

    async def test(bucket):
        for number in range(20):
            await bucket.put(f"file{number}", b"x")
        node, loop = bucket.world.nodes["n1"], asyncio.get_running_loop()
        cluster, read_index = node.services.cluster, node.store.read_index

        async def slow_read(*arguments):
            await asyncio.sleep(SLICE_S)
            return await read_index(*arguments)

        async def other_requests():
            while is_busy:
                await cluster.call("n1", ReadTimes())
                await asyncio.sleep(SLICE_S / 3)

        monkeypatch.setattr(node.store, "read_index", slow_read)
        others, began_s = asyncio.create_task(other_requests()), loop.time()
        request = Nominate(BUCKET, "", "", Criteria(name="none"), 10, None, 1000, cluster.view.version)
        answers = await asyncio.gather(*(cluster.call("n1", request) for _ in range(4)))
        others.cancel()
        slices = [one.message.searched for one in answers]
        assert 1 <= min(slices) <= max(slices) <= min(slices) + 1
        assert sum(slices) * SLICE_S / (loop.time() - began_s) == pytest.approx(share, rel=0.2)

    run_with_bucket(test)
