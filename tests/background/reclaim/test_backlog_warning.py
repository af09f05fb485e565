"""The status warns when compaction leaves dead space for too long."""

import asyncio
import os

import pytest

from dynafs.background.reclaim import watch
from dynafs.core.wire.segments import chunk_id_of
from tests.support.waiting import until, until_equal

pytestmark = pytest.mark.everyday


async def test_dead_space_that_stays_is_reported_until_it_is_freed(make_cluster, monkeypatch):
    monkeypatch.setattr(watch, "LOOK_S", 0.02)
    monkeypatch.setattr(watch, "DEAD_BYTES_KEPT", 1000)
    monkeypatch.setattr("dynafs.background.reclaim.backlog_age.LATE_FACTOR", 0)
    monkeypatch.setattr("dynafs.background.reclaim.backlog_age.LATE_S_MIN", 0.05)
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    services, store = cluster.nodes["n1"].services, cluster.nodes["n1"].store

    async def is_reported():
        return any("compaction is falling behind" in one.text for one in (await services.verdict()).problems)

    # The first run counts the chunks.
    await services.compactor.free_now()
    services.compactor.job.pause()
    bodies = {chunk_id_of(body): body for body in map(os.urandom, [2000] * 4)}
    await asyncio.gather(*(store.put_chunk(one, b"u" * 16, b"b\0p", body) for one, body in bodies.items()))
    await asyncio.gather(*(store.drop_reference(store.reference_of(one)) for one in bodies))
    # In a running store, collection drops the chunks, and its runs wake the watch.
    services.collector.job.run_now()
    await until(is_reported, within_s=20)
    services.compactor.job.resume()
    await services.compactor.free_now()
    await until_equal(False, is_reported)
