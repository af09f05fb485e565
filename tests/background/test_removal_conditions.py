"""Each condition before a removal holds by itself, on simulated nodes whose jobs run only when a test says so."""

import asyncio

import msgspec
import pytest

from dynafs.background.garbage_collection.grace import Clearance
from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.records import PrepareRecord
from dynafs.core.wire.records import record_digest
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.ports.rows import Hint, Reference
from tests.support.simulated.removals import ALONE, KEY, UPLOAD, run, with_hints
from tests.support.versioned_world import name_of, run_with_bucket

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("obstacle", [None, "a file", "too young", "a new promise", "another digest"])
def test_owner_judges_a_proposed_tombstone_itself(obstacle):
    async def check(bucket):
        node = bucket.world.nodes["n1"]
        services = node.services
        await bucket.put("file")
        if obstacle != "a file":
            await bucket.delete("file")
        await asyncio.sleep(bucket.world.healing.tombstone_grace_s + (-10 if obstacle == "too young" else 10))
        if obstacle == "a new promise":
            stamp = Stamp(hybrid_time(services.clock.wall_ms()), "n1")
            await services.record_service.prepare("n1", PrepareRecord(KEY, stamp, services.cluster.view.version))
        record = node.store.read_record(KEY)
        digest = record_digest(record[::-1] if obstacle == "another digest" else record)
        await services.reaper.serve(msgspec.msgpack.encode([(KEY, digest)]))
        assert bool(node.store.read_record(KEY)) == bool(obstacle)

    run_with_bucket(check, **ALONE)


def test_clearance_covers_only_ended_uploads_that_were_checked_before_it_and_are_not_pinned():
    ended = Reference(bytes(32), UPLOAD, KEY, 0)
    assert Clearance(10, ()).covers(ended, 10)
    assert not Clearance(10, ()).covers(ended, 11)
    assert not Clearance(10, ()).covers(ended._replace(since_ms=1000), 10)
    assert not Clearance(10, {UPLOAD}).covers(ended, 10)


@pytest.mark.parametrize("is_deleted", [True, False])
def test_unused_chunk_goes_after_its_grace_only_if_its_delete_is_known(is_deleted):
    async def check(bucket):
        store = bucket.world.nodes["n1"].store
        collection = bucket.services.collector.job
        chunk_id = chunk_id_of(b"body")
        await store.put_chunk(chunk_id, UPLOAD, KEY, b"body")
        await store.release_reference(chunk_id, UPLOAD, is_guess=not is_deleted)
        for _ in range(3):
            await run(collection)
        assert store.chunk_state(chunk_id) == "present"
        await asyncio.sleep(2 * bucket.world.healing.collection_grace_s)
        await run(collection)
        assert store.chunk_state(chunk_id) == ("missing" if is_deleted else "present")

    run_with_bucket(check, caps={"ORPHAN_GRACE_S": 86_400}, **ALONE)


def test_released_reference_of_a_stored_file_is_confirmed_again():
    async def check(bucket):
        store = bucket.world.nodes["n1"].store
        await bucket.put("file", b"x" * 1024)
        (chunk,) = await store.scan_chunks(b"", 10)
        await store.release_reference(chunk.chunk_id, store.reference_of(chunk.chunk_id).upload_id)
        await run(bucket.services.collector.job)
        assert not store.reference_of(chunk.chunk_id).is_released

    run_with_bucket(check, **ALONE)


def test_owner_keeps_its_replica_after_it_has_delivered_a_hint():
    async def check(bucket):
        node = await with_hints(bucket, "n1", ["n2"])
        await run(node.services.handoff.job)
        assert not node.store.stored_hint(Hint("n2", KEY))
        assert node.store.read_record(KEY)

    run_with_bucket(check)


def test_fallback_keeps_its_copy_while_one_target_lacks_it():
    async def check(bucket):
        owners = bucket.world.owners(file_hash(KEY))
        (fallback,) = set(bucket.world.nodes).difference(owners)
        node = await with_hints(bucket, fallback, owners[:2])
        bucket.world.kill(owners[0])
        await asyncio.sleep(5)
        await run(node.services.handoff.job)
        assert not node.store.stored_hint(Hint(owners[1], KEY))
        assert node.store.stored_hint(Hint(owners[0], KEY))
        assert node.store.read_record(KEY)

    run_with_bucket(check, nodes=4)


def test_hint_stays_if_its_record_is_replaced_during_the_delivery():
    async def check(bucket):
        await bucket.put("other")
        node = await with_hints(bucket, "n1", ["n2"])
        store = node.store
        peers = bucket.world.nodes["n2"].peers
        handle = peers.handler

        def overtaken(peer, request, body):
            if type(request).__name__ == "StoreRecord":
                store.put_record(KEY, store.read_record(name_of("other").key))
                node.services.handoff.job.pause()
            return handle(peer, request, body)

        peers.handler = overtaken
        await run(node.services.handoff.job)
        assert store.read_record(KEY) == store.read_record(name_of("other").key)
        assert store.stored_hint(Hint("n2", KEY))

    run_with_bucket(check)
