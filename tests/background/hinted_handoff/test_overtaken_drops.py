"""A node drops a record of other owners only if that very record is safe with them."""

import asyncio

import pytest

from dynafs.core.ring import file_hash
from dynafs.core.ring.change import Change
from dynafs.core.wire.messages.trees import CompareRecords
from dynafs.sim.scenarios.ring import change, settled
from tests.support.overtaking import overtake, overtake_reply
from tests.support.simulated.removals import ALONE, KEY, run, with_hints
from tests.support.versioned_world import name_of, run_with_bucket
from tests.support.world_steps import block, record_of, resume_ring, stage_of

pytestmark = pytest.mark.everyday

ONE_OUTSIDE = ALONE | {"nodes": 2, "founders": 1}


def test_write_that_arrives_after_the_delivery_stays():
    async def check(bucket):
        async def write():
            node.store.put_record(KEY, newer)

        (owner,) = bucket.world.owners(file_hash(KEY))
        (fallback,) = set(bucket.world.nodes) - {owner}
        node = await with_hints(bucket, fallback, [owner])
        newer = await record_of(bucket, bucket.put("file"), KEY)
        overtake(node.store, "remove_hint", write)
        await run(node.services.handoff.job)
        assert node.store.read_record(KEY) == newer

    run_with_bucket(check, **ALONE | {"nodes": 2})


@pytest.mark.parametrize(("event", "kept"), [("nothing", 0), ("write", 1), ("ring change", 8)])
def test_comparison_of_a_page_holds_only_for_what_has_not_changed_since(event, kept):
    async def check(bucket):
        node = bucket.world.nodes["n2"]
        keys = [name_of(path).key for path in "abcdefgh"]
        for path, key in zip("abcdefgh", keys, strict=True):
            record = await record_of(bucket, bucket.put(path), key)
            await node.store.put_record(key, record)

        async def meanwhile():
            if event == "write":
                await node.store.put_record(keys[0], record)
            elif event == "ring change":
                await change(stage_of(bucket), Change("join", "n2"))
                await asyncio.sleep(1)

        overtake_reply(node.services, CompareRecords, meanwhile)
        node.services.handoff.job.resume()
        await node.services.handoff.drop_held(keys)
        assert list(filter(node.store.read_record, keys)) == keys[:kept]

    run_with_bucket(check, **ONE_OUTSIDE)


def test_node_that_has_left_sets_a_refused_file_aside():
    async def check(bucket):
        record = await record_of(bucket, bucket.put("file"), KEY)
        resume_ring(bucket)
        await change(stage_of(bucket), Change("leave", "n2"))
        await settled(stage_of(bucket))
        await bucket.delete("file")
        node = bucket.world.nodes["n2"]
        bucket.world.sleep(days=1)
        assert await bucket.services.reaper.reap([KEY]) == 1
        await node.store.put_record(KEY, record)
        await node.services.handoff.hint_record(KEY)
        await run(node.services.handoff.job)
        assert [one.index.get("records", KEY) is not None for one in node.platter.former] == [True]

    run_with_bucket(check, **ALONE | {"nodes": 2})


@pytest.mark.parametrize("silent", [None, "n1", "n2"])
def test_stray_record_stays_if_one_of_its_owners_lacks_it_or_does_not_answer(silent):
    async def check(bucket):
        nodes = bucket.world.nodes
        keys = [name_of(path).key for path in "abcdefgh"]
        for path, key in zip("abcdefgh", keys, strict=True):
            await nodes["n3"].store.put_record(key, await record_of(bucket, bucket.put(path), key))
        await nodes["n1"].store.put_record(keys[0], b"")
        await nodes["n2"].store.put_record(keys[1], b"")
        if silent:
            block(bucket, CompareRecords, silent)
        nodes["n3"].services.handoff.job.resume()
        left = await nodes["n3"].services.handoff.drop_held(keys)
        assert list(left) == list(filter(nodes["n3"].store.read_record, keys)) == (keys if silent else keys[:2])

    run_with_bucket(check, nodes=3, founders=2, n=2, r=1, w=2)
