"""Background work leaves the event loop to other requests."""

import asyncio
import os
import threading
from pathlib import Path

import pytest

from dynafs.background.conversion import piece
from dynafs.cluster.membership import stored_ring
from dynafs.core.files.policy import MIB
from dynafs.core.wire.messages.chunks import ReadChunk
from dynafs.core.wire.segments import chunk_id_of
from dynafs.local.peers.serving import WAITING_BYTES_MAX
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


async def test_burst_of_cached_reads_does_not_pile_up_replies(make_cluster):
    cluster = make_cluster()
    await cluster.start()
    source, caller, body = cluster.nodes["n1"], cluster.nodes["n2"].services.cluster, os.urandom(MIB)
    await source.store.put_chunk(chunk_id_of(body), b"u" * 16, b"demo\0a", body)
    await source.store.read_chunk(chunk_id_of(body))
    reads = asyncio.gather(*(caller.call("n1", ReadChunk(chunk_id_of(body)), is_bulk=True) for _ in range(64)))
    most_bytes = 0
    while not reads.done():
        most_bytes = max(most_bytes, *(one.waiting_bytes[1] for one in source.listener.connections))
        await asyncio.sleep(0)
    assert all(one.body == body for one in await reads)
    assert most_bytes <= WAITING_BYTES_MAX + 2 * MIB
