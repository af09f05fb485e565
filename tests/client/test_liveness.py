"""The client waits for a slow node, and gives up on a frozen one. No heartbeat is due within these tests."""

import asyncio
import random

import pytest

from dynafs.client import DynafsClient
from dynafs.client.requests import connection, routed
from dynafs.errors import ServerUnreachable
from tests.client.nodes import FakeNode, json_body, learned
from tests.support.stored_files import running

MIB = 1 << 20
#: Too large for the socket buffers.
LARGE = random.Random(0).randbytes(24 * MIB)
TIMEOUT_S = 2.0


@pytest.fixture(autouse=True)
def _short_timeouts(monkeypatch):
    monkeypatch.setattr(connection, "IDLE_TIMEOUT_S", TIMEOUT_S)
    monkeypatch.setattr(routed, "OWNER_READ_TIMEOUT_S", TIMEOUT_S)


async def test_requests_outlast_a_node_that_waits_for_its_peers(make_cluster, monkeypatch):
    """It is slow to take a body, to respond to one, to begin a download, and to continue one."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    services, has_arrived = cluster.nodes["n1"].services, asyncio.Event()
    read_span = services.files.read_span

    async def read_slowly(name, version, chunk_id, span):
        if name.path == "late" or span.number:
            await has_arrived.wait()
        return await read_span(name, version, chunk_id, span)

    async with DynafsClient(cluster.url()) as client:
        await client.put("demo", "late", LARGE[:MIB])
        await client.put("demo", "halting", LARGE[: 5 * MIB])
        await learned(client, cluster)
        monkeypatch.setattr(services.files, "read_span", read_slowly)
        with await services.sending.take(services.sending.size_bytes, may_cut=False):
            requests = asyncio.gather(
                client.put("demo", "blocked", LARGE),
                client.put("demo", "sent", LARGE[:MIB]),
                client.get("demo", "late"),
                client.get("demo", "halting"),
                return_exceptions=True,
            )
            await asyncio.sleep(1.5 * TIMEOUT_S)
        has_arrived.set()
        results = await requests
    assert [result for result in results if isinstance(result, Exception)] == []
    assert results[2:] == [LARGE[:MIB], LARGE[: 5 * MIB]]


async def test_requests_to_a_frozen_node_end(tmp_path):
    async def read(file):
        return [piece async for piece in file.pieces()]

    async with running(tmp_path) as cluster, DynafsClient(cluster.url("n1")) as client:
        await client.put("demo", "file", LARGE)
        async with client.open("demo", "file") as begun, asyncio.timeout(10 * TIMEOUT_S):
            with cluster.frozen("n1"):
                requests = client.put("demo", "a", LARGE), client.put("demo", "b", b"x"), client.get("demo", "file")
                errors = await asyncio.gather(*requests, read(begun), return_exceptions=True)
        assert [(type(error), str(error)[-9:]) for error in errors] == [(ServerUnreachable, "timed out")] * 4
        await client.put("demo", "a", b"it is back")


async def test_only_a_node_vouches_for_a_silent_request_and_probes_carry_no_token():
    """Behind a proxy that answers for a frozen node, a request ends; one that waits for its own source does not."""

    async def slow_source():
        yield b"a"
        await asyncio.sleep(1.25 * TIMEOUT_S)
        yield b"b"

    async with FakeNode().running() as proxy, DynafsClient(f"http://{proxy.address}", "a secret") as client:
        proxy.answers |= {b"GET /healthz": json_body({}, 504), b"GET /v1/files": b"HTTP/1.1 100 Continue\r\n\r\n"}
        put = asyncio.create_task(client.put("demo", "x", slow_source(), headers={"Content-Length": "2"}))
        with pytest.raises(ServerUnreachable, match="timed out"):
            await asyncio.wait_for(client.get("demo", "x"), 10 * TIMEOUT_S)
        await put
    probes = [head for head in proxy.heads if b"/healthz" in head]
    assert probes
    assert b"secret" not in b"".join(probes)
