"""The space of a deleted object returns without the week of an orphan, even if no release reaches its chunks."""

import os

from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.core.wire.segments import chunk_id_of
from dynafs.objects.contents.references import ReferenceNotifier
from tests.support.waiting import until

QUICK = {"collection_interval_s": 0.1, "collection_grace_s": 0.3, "reference_age_s": 1.0}


async def until_freed(cluster, bodies):
    stores = [node.store for node in cluster.nodes.values()]
    await until(
        lambda: all(store.chunk_state(chunk_id_of(body)) == "missing" for store in stores for body in bodies), 20
    )


async def test_objects_that_come_and_go_during_an_absence_leave_nothing(make_cluster):
    cluster = make_cluster(count=4, healing=QUICK)
    await cluster.start()
    await cluster.stop("n4")
    bodies = [os.urandom(100_000) for _ in range(12)]
    async with DynafsClient(cluster.url()) as client:
        for number, body in enumerate(bodies):
            await client.put("demo", str(number), body)
            await client.delete("demo", str(number))
    await cluster.start("n4")
    await until_freed(cluster, bodies)


async def test_delete_overwrite_and_purge_count_after_a_crash_before_their_release(make_cluster, monkeypatch):
    monkeypatch.setattr(ReferenceNotifier, "on_replaced", lambda *_: None)
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing=QUICK)
    await cluster.start()
    deleted, overwritten, purged, noncurrent = (os.urandom(100_000) for _ in range(4))
    async with DynafsClient(cluster.url()) as client:
        await client.put("demo", "a", deleted)
        await client.delete("demo", "a")
        await client.put("demo", "b", overwritten)
        await client.put("demo", "b", noncurrent)
        await client.set_versioning("demo", "enabled")
        version = await client.put("demo", "b", purged)
        await client.put("demo", "b", b"current")
        await client.purge("demo", "b", version.version_id)
    await cluster.stop("n1")
    await cluster.start("n1")
    store = cluster.nodes["n1"].store
    await until_freed(cluster, [deleted, overwritten, purged])
    assert not await store.ended_uploads.among([store.reference_of(chunk_id_of(noncurrent)).upload_id])


async def test_write_that_arrives_after_its_successor_counts_as_overwritten(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing=QUICK)
    await cluster.start()
    node = cluster.nodes["n1"]
    key = FileName("demo", "f").key
    body = os.urandom(100_000)
    async with DynafsClient(cluster.url()) as client:
        await client.put("demo", "f", body)
        delayed = node.store.read_record(key)
        await node.store.put_record(key, b"")
        await client.put("demo", "f", b"later")
    await node.services.cluster.call("n1", StoreRecord(key, ring_version=node.services.cluster.view.version), delayed)
    await until_freed(cluster, [body])


async def test_write_under_suspended_versioning_ends_only_the_null_version(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing={"trash_keep_s": 0})
    await cluster.start()
    store = cluster.nodes["n1"].store
    uploads = []
    async with DynafsClient(cluster.url()) as client:
        for mode in (None, "enabled", "suspended", "suspended"):
            if mode:
                await client.set_versioning("demo", mode)
            body = os.urandom(100_000)
            await client.put("demo", "f", body)
            uploads.append(store.reference_of(chunk_id_of(body)).upload_id)
    assert [bool(await store.ended_uploads.among([one])) for one in uploads] == [True, False, True, False]
