"""Reads and deletes of records with owners that are down, stale or silent."""

import asyncio
import os
import time

from aiohttp import ClientSession

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Version, VersionKind
from dynafs.core.wire.records import decode_record, encode_record
from tests.support.file_requests import get, put, stored_time
from tests.support.local_cluster import REQUEST_S
from tests.support.waiting import until_equal


async def test_read_repairs_before_it_returns_what_fewer_than_w_hold(cluster, session: ClientSession, events) -> None:
    """A version on one node only is copied to a second one before a read returns it."""
    assert await put(session, cluster.file_url("demo/a"), b"old") == 201
    await until_equal(1, lambda: len({stored_time(cluster, name, "a") for name in cluster.names}))
    await cluster.stop("n2", "n3")
    await put(session, cluster.file_url("demo/a"), b"new")
    # The write was not acknowledged; store it on the one node that is up, as a crashed coordinator would have.
    store = cluster.nodes["n1"].store
    key = FileName("demo", "a").key
    old = decode_record(store.read_record(key))
    version = Version(Stamp(old.time_max + 1, "n1-x"), VersionKind.FILE, b"", 3, "text/plain", "e", {}, b"new")
    await store.put_record(key, encode_record(old.write(version)))
    await cluster.start("n2", "n3", timeouts={"request_s": REQUEST_S})
    assert await get(session, cluster.file_url("demo/a", "n1")) == (200, b"new")
    assert sum(stored_time(cluster, name, "a") == version.stamp.time for name in cluster.names) >= 2
    assert any(event["event"] == "record.repaired" for event in events)
    await cluster.stop("n1")
    assert await get(session, cluster.file_url("demo/a", "n2")) == (200, b"new")


async def test_deleted_file_does_not_come_back_with_a_node_that_was_away(cluster, session: ClientSession) -> None:
    """A tombstone wins over the old version of an owner that was down, also in listings."""
    assert await put(session, cluster.file_url("demo/a"), b"x") == 201
    await cluster.stop("n3")
    async with session.delete(cluster.file_url("demo/a")) as response:
        assert response.status == 204
    await cluster.start("n3", timeouts={"request_s": REQUEST_S})
    for name in cluster.names:
        assert (await get(session, cluster.file_url("demo/a", name)))[0] == 404
        async with session.get(cluster.file_url("demo", name)) as response:
            assert (await response.json())["files"] == []


async def test_frozen_owner_costs_a_hedge_not_the_deadline(make_cluster, session: ClientSession) -> None:
    """A peer that accepts requests and never answers delays neither reads nor writes."""
    deadline_s = 60.0
    cluster = make_cluster(timeouts={"request_s": deadline_s})
    await cluster.start()
    assert await put(session, cluster.file_url("demo/a"), b"x") == 201

    async def never(*_: object) -> None:
        await asyncio.Event().wait()

    cluster.nodes["n2"].listener.handler = never
    started = time.monotonic()
    for i in range(3):
        assert await put(session, cluster.file_url(f"demo/f{i}"), os.urandom(100_000)) == 201
        assert await get(session, cluster.file_url("demo/a", "n3")) == (200, b"x")
    assert time.monotonic() - started < deadline_s / 2
