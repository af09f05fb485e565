"""The work that a hung or absent holder causes for the other nodes."""

import asyncio
import os
from functools import partial

from dynafs.client import DynafsClient
from dynafs.core.ring.fragments import CODED_SIZE_BYTES_MIN, SLOTS, is_fragment
from dynafs.errors import StoreFailed
from tests.support.coding import convert, pieces, turn_code_on
from tests.support.file_requests import get, put
from tests.support.waiting import until, until_equal


async def test_a_copy_does_not_wait_for_whole_chunks_from_a_hung_disk(cluster, session, monkeypatch):
    body, awaited, is_over = os.urandom(CODED_SIZE_BYTES_MIN), [], asyncio.Event()
    await turn_code_on(cluster)
    assert await put(session, cluster.file_url("demo/f?w=3"), body) == 201

    def fail(*_, **__):
        raise StoreFailed("the disk does not answer")

    async def hang(piece_id):
        awaited.append(piece_id)
        await is_over.wait()
        fail()

    for name, fault in {"confirm_reference": fail, "read_chunk_now": lambda _: None, "read_chunk": hang}.items():
        monkeypatch.setattr(cluster.nodes["n3"].store, name, fault)
    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        await client.copy("demo", "f", "demo", "g")
    is_over.set()
    # Parity stands in for a late fragment, but only the timeout ends the search for a copy that nobody has.
    assert all(map(is_fragment, awaited))
    assert await get(session, cluster.file_url("demo/g")) == (200, body)


async def test_a_conversion_that_waits_for_a_holder_gives_up_after_one_backlog(cluster, session, monkeypatch):
    monkeypatch.setattr("dynafs.background.conversion.backlog.BACKLOG_MAX", 2)
    count, node, passes = 7, cluster.nodes["n1"], []
    for number in range(count):
        assert await put(session, cluster.file_url(f"demo/{number}?w=3"), os.urandom(CODED_SIZE_BYTES_MIN)) == 201
    await turn_code_on(cluster)
    await cluster.stop("n3")
    await until(lambda: not node.services.cluster.is_up("n3"))
    scan, conversion = node.store.scan_chunks, node.services.conversion
    monkeypatch.setattr(node.store, "scan_chunks", lambda after, *rest: passes.append(not after) or scan(after, *rest))
    conversion.job.run_now()
    await until(lambda: conversion.job.status.runs)
    assert sum(passes) == 1
    assert conversion.left_bytes == count * CODED_SIZE_BYTES_MIN
    assert "n3" in conversion.obstacle
    await cluster.start("n3")
    await convert(cluster)
    await until_equal((count * SLOTS, 0), partial(pieces, cluster))


async def test_a_fill_that_cannot_end_names_the_holder_and_the_way_out(cluster):
    await turn_code_on(cluster)
    await cluster.stop("n2")
    await cluster.stop("n3")
    services = cluster.nodes["n1"].services
    await until(lambda: not any(map(services.cluster.is_up, ("n2", "n3"))))
    (job := services.jobs["fragments"]).run_now()
    await until(lambda: job.status.runs)
    assert "fragments on n2" in job.status.last_error
    assert "dynafs ring recover" in job.status.last_error
