"""A disk that went back in time gives up a record only on the word of owners that can know."""

import asyncio
from functools import partial

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.history.changes import SetLegalHold
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.records import ReadRecord
from dynafs.core.wire.messages.ring import AskStatus, ReadRing
from dynafs.errors import StoreFailed
from dynafs.local.ports.progress import Doubt
from dynafs.sim.client import Target
from tests.support.overtaking import change_replies, overtake
from tests.support.simulated.removals import KEY
from tests.support.versioned_world import BUCKET, name_of, run_with_bucket, with_bucket
from tests.support.world_steps import block, record_of, stage_of

#: A hybrid time after all writes.
LATER = 1 << 62


async def restore(bucket, record, name="n3", key=KEY):
    """Restart a node on a snapshot that has this record. Return the node."""
    node = bucket.world.nodes[name]
    await node.store.put_record(key, record)
    snapshot = node.platter.snapshot()
    snapshot.doubt = Doubt.LIVE_COPY
    bucket.world.kill(name)
    node.platter = snapshot
    bucket.world.start(name)
    for job in node.services.jobs.by_name.values():
        job.pause()
    return node


async def left_on(node, key=KEY):
    await asyncio.sleep(30)
    return node.store.read_record(key)


@pytest.mark.parametrize("doubt", [None, "ring not seen", "disk not checked", "one full and one lost"])
def test_sweep_needs_a_reliable_witness(doubt):
    async def check(bucket):
        record = await record_of(bucket, bucket.put("file"), KEY)
        await record_of(bucket, bucket.delete("file"), KEY)
        bucket.world.sleep(days=1)
        for one in bucket.world.nodes.values():
            await one.services.reaper.reap([KEY])
        node = await restore(bucket, record)
        if doubt == "ring not seen":
            handle = bucket.world.nodes["n2"].peers.handler

            def without_ring(peer, request, body):
                if isinstance(request, ReadRing):
                    raise StoreFailed("cannot read the ring")
                return handle(peer, request, body)

            bucket.world.nodes["n2"].peers.handler = without_ring
        elif doubt == "disk not checked":
            change_replies(node.services, AskStatus, ["n1", "n2"], is_checked=False)
        elif doubt:
            change_replies(node.services, AskStatus, ["n1"], is_full=True)
            change_replies(node.services, AskStatus, ["n2"], is_whole=False)
        assert bool(await left_on(node)) == bool(doubt)

    run_with_bucket(check)


async def held_record(bucket):
    """Return the record of a version before and after it gets a legal hold. Nodes review their records from now on."""
    name = FileName("locked", "file")
    await bucket.services.versioning.make_locked(name.bucket, bucket.services.buckets.default)
    stage = stage_of(bucket)
    plain = await record_of(bucket, stage.client.put("n1", Target(name.bucket, name.path), "v", 10), name.key)
    held = await record_of(bucket, bucket.files.change(name, SetLegalHold(None, is_on=True)), name.key)
    return plain, held


@pytest.mark.parametrize("doubt", [None, "silent owner", "two lost disks", "lock and a lost disk", "new write"])
def test_file_of_a_deleted_bucket_is_withdrawn_only_without_doubt(doubt):
    async def check(bucket):
        _, held = await held_record(bucket)
        record = await record_of(bucket, bucket.put("file"), KEY)
        tombstone = await record_of(bucket, bucket.delete("file"), KEY)
        await bucket.services.bucket_deleter.delete(BUCKET)
        key = name_of("failed").key
        node = await restore(bucket, held if doubt == "lock and a lost disk" else record, key=key)
        if doubt == "silent owner":
            block(bucket, ReadRecord, "n2")
        elif doubt == "new write":
            write = partial(node.store.put_record, key, tombstone)
            overtake(node.services.records, "read", write, lambda asked, *_: asked == key)
        elif doubt:
            lost = ["n1", "n2"] if doubt == "two lost disks" else ["n2"]
            change_replies(node.services, AskStatus, lost, lost_before=LATER)
        assert bool(await left_on(node, key)) == bool(doubt)

    run_with_bucket(check)


@with_bucket
async def test_review_does_not_end_without_a_quorum(bucket):
    plain, _ = await held_record(bucket)
    node = await restore(bucket, plain)
    silence = block(bucket, ReadRecord, "n1", "n2")
    assert await left_on(node)
    assert node.services.disk.must_sweep
    silence.lift()
    await left_on(node)
    assert not node.services.disk.must_sweep


def test_former_owner_keeps_a_hold_that_the_owners_may_have_lost():
    async def check(bucket):
        key = FileName("locked", "file").key
        plain, held = await held_record(bucket)
        owners = bucket.world.owners(file_hash(key))
        for name in owners:
            await bucket.world.nodes[name].store.put_record(key, plain)
        (former,) = set(bucket.world.nodes).difference(owners)
        node = await restore(bucket, held, former, key)
        change_replies(node.services, AskStatus, owners[:1], is_whole=False)
        assert await left_on(node, key) == held

    run_with_bucket(check, nodes=4)
