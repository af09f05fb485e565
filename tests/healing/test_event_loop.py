"""Background work leaves the event loop to other requests."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from dynafs.files.policy import MIB
from dynafs.healing.conversion import piece
from dynafs.membership import stored_ring
from dynafs.wire.messages import ReadChunk, ReadRing
from dynafs.wire.segments import chunk_id_of
from tests.support.coding import convert, turn_code_on
from tests.support.file_requests import put
from tests.support.waiting import until


@pytest.mark.parametrize(("module", "name"), [(stored_ring, "write_durably"), (piece, "encode_proven")])
async def test_node_answers_during_a_slow_step(make_cluster, session, monkeypatch, module, name):
    cluster = make_cluster()
    await cluster.start()
    assert await put(session, cluster.file_url("demo/a?w=3"), os.urandom(MIB)) == 201
    begun, answered, waits, original = threading.Event(), threading.Event(), [], getattr(module, name)

    def slowly(*arguments):
        if not begun.is_set():
            begun.set()
            waits.append(answered.wait(10))
        return original(*arguments)

    async def work():
        await turn_code_on(cluster)
        await convert(cluster)

    monkeypatch.setattr(module, name, slowly)
    working = asyncio.create_task(work())
    await until(begun.is_set)
    for node in cluster.names:
        async with session.get(f"{cluster.url(node)}/healthz") as response:
            assert response.status == 200
    answered.set()
    await working
    assert all(waits)
    for node in cluster.nodes.values():
        assert stored_ring.read_ring_file(Path(node.settings.node.data_dir)).ring.code


async def test_request_overtakes_a_burst_of_chunk_reads(make_cluster):
    cluster = make_cluster()
    await cluster.start()
    store, caller, body = cluster.nodes["n1"].store, cluster.nodes["n1"].services.cluster, os.urandom(MIB // 8)
    await store.put_chunk(chunk_id_of(body), b"u" * 16, b"demo\0a", body)
    await store.read_chunk(chunk_id_of(body))
    reads = [caller.call("n1", ReadChunk(chunk_id_of(body))) for _ in range(128)]
    await caller.call("n1", ReadRing())
    assert sum(one.done() for one in reads) < 32
    assert all(one.body == body for one in await asyncio.gather(*reads))
