"""Removing old tombstones."""

import asyncio
from itertools import count

import msgspec
from aiohttp import ClientSession

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.core.causality import Stamp
from dynafs.core.causality.stamp import hybrid_time
from dynafs.core.files import FileName
from dynafs.core.wire.messages.records import PrepareRecord
from dynafs.core.wire.records import record_digest
from tests.support.clocks import let_time_pass


async def test_promise_that_is_made_meanwhile_stays(make_cluster, session: ClientSession) -> None:
    """Otherwise two clients could create the file, each as the only one."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing={"tombstone_grace_s": 0.01, "walk_interval_s": 3600})
    await cluster.start()
    url, key = cluster.file_url("demo/lock"), FileName("demo", "lock").key
    async with session.put(url, data=b"x"), session.delete(url) as response:
        assert response.status == 204
    store, services = cluster.nodes["n1"].store, cluster.nodes["n1"].services
    data = store.read_record(key)
    for attempt in count():
        reaping = asyncio.create_task(services.reaper.serve(msgspec.msgpack.encode([(key, record_digest(data))])))
        await asyncio.sleep(0)
        stamp = Stamp(hybrid_time(services.clock.wall_ms()) + attempt, "n1")
        await services.record_service.prepare("n1", PrepareRecord(key, stamp, services.cluster.view.version))
        await reaping
        if not store.read_record(key):
            break
    assert store.promise(key)


async def test_backdated_tombstone_of_a_move_gets_its_whole_grace(make_cluster, monkeypatch) -> None:
    """Otherwise a repair that is under way would bring the source back."""
    cluster = make_cluster(count=1, n=1, r=1, w=1, healing={"tombstone_grace_s": 1800, "walk_interval_s": 3600})
    await cluster.start()
    services, key = cluster.nodes["n1"].services, FileName("loose", "old").key
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("loose", NewBucket(consistency="available"))
        await client.put("loose", "old", b"x")
        let_time_pass(monkeypatch, cluster, 120 * 60_000)
        await client.move("loose", "old", "loose", "new")
    for minutes, reaped in ((0, 0), (29, 0), (2, 1)):
        let_time_pass(monkeypatch, cluster, minutes * 60_000)
        assert await services.reaper.reap([key]) == reaped, minutes
