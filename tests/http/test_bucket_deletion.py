"""Deleting a bucket through real nodes, each of which has its policy in a cache."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack

import pytest
from aiohttp import ClientSession

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused
from tests.support.operating.new_nodes import newcomer
from tests.support.waiting import until


async def refusal(session: ClientSession, method: str, url: str, data: bytes | None = None) -> tuple[int, str]:
    """Return the status and the error code of a request that fails."""
    async with session.request(method, url, data=data) as response:
        return response.status, (await response.json())["error"]["code"]


async def test_deleted_bucket_is_gone_at_every_node(cluster, session: ClientSession) -> None:
    """Only an empty bucket is deleted. No node lists or reads it then, an upload in parts does not bring it back, and a
    new one may have another policy."""
    async with AsyncExitStack() as stack:
        clients = [
            await stack.enter_async_context(DynafsClient(cluster.url(name), is_ring_aware=False))
            for name in cluster.names
        ]
        await clients[0].make_bucket("demo", NewBucket(r=1, w=3))
        for client in clients:
            await client.put("demo", "f", b"x")
        url = f"{cluster.url('n2')}/v1/buckets/demo"
        assert await refusal(session, "DELETE", url) == (409, "bucket_not_empty")
        await clients[2].delete("demo", "f")
        async with session.post(f"{cluster.url()}/v1/uploads", json={"bucket": "demo", "path": "f"}) as response:
            upload = f"{cluster.url()}/v1/uploads/{(await response.json())['id']}"
        async with session.put(f"{upload}/parts/1", data=b"x") as response:
            assert response.status == 201
        await clients[1].delete_bucket("demo")
        assert await refusal(session, "DELETE", url) == (404, "not_found")
        for name, client in zip(cluster.names, clients, strict=True):
            assert [one async for one in client.buckets()] == []
            assert await refusal(session, "GET", f"{cluster.url(name)}/v1/files/demo") == (404, "not_found")
        assert await refusal(session, "POST", f"{upload}/complete") == (404, "not_found")
        await clients[2].put("demo", "f", b"y")
        assert [(await client.bucket("demo")).policy.w for client in clients] == [2, 2, 2]


async def test_bucket_stays_while_it_is_written_or_a_node_is_away(cluster, session: ClientSession) -> None:
    """A file is there when its upload ends. A node that is away could have one, too. The bucket takes files all the
    time, and keeps its quota."""
    is_refused = asyncio.Event()

    async def body() -> AsyncIterator[bytes]:
        yield b"a" * 100_000
        await is_refused.wait()
        yield b"b"

    async def has_bucket() -> bool:
        async with session.get(f"{cluster.url('n2')}/v1/buckets/demo") as response:
            return response.ok

    upload = asyncio.create_task(session.put(cluster.file_url("demo/f"), data=body()))
    # The upload creates it once its node counts it as under way.
    await until(has_bucket)
    async with session.put(cluster.file_url("demo/g", "n2"), data=b"") as response:
        assert response.status == 201
    async with session.delete(cluster.file_url("demo/g", "n2")) as response:
        assert response.status == 204
    async with session.put(f"{cluster.url('n2')}/v1/buckets/demo/quota", json={"files_max": 9}) as response:
        assert response.status == 200
    assert await refusal(session, "DELETE", f"{cluster.url('n2')}/v1/buckets/demo") == (409, "bucket_in_use")
    is_refused.set()
    assert (await upload).status == 201
    async with session.get(cluster.file_url("demo/f", "n3")) as response:
        assert len(await response.read()) == 100_001
    async with session.get(f"{cluster.url('n3')}/v1/buckets/demo") as response:
        assert (await response.json())["quota"] == {"files_max": 9, "size_bytes_max": None}
    async with DynafsClient(cluster.url()) as client:
        await client.delete("demo", "f")
        await cluster.stop("n3")
        with pytest.raises(ServerRefused, match=r"n3 \(down\)") as caught:
            await client.delete_bucket("demo")
        assert caught.value.remote_code == "not_safe"
        await client.put("demo", "f", b"x")


async def test_deleted_bucket_is_gone_at_a_node_outside_the_ring(make_cluster, session: ClientSession) -> None:
    """One that waits to be joined serves clients, but no deletion waits for it."""
    cluster = make_cluster()
    await cluster.start()
    await newcomer(cluster, "n4", seed="n2").start()
    async with session.put(cluster.file_url("demo/f"), data=b"x") as response:
        assert response.status == 201
    async with session.get(cluster.file_url("demo/f", "n4")) as response:
        assert await response.read() == b"x"
    for url in (cluster.file_url("demo/f"), f"{cluster.url()}/v1/buckets/demo"):
        async with session.delete(url) as response:
            assert response.status == 204
    assert await refusal(session, "GET", cluster.file_url("demo", "n4")) == (404, "not_found")


async def test_a_quota_ends_with_its_bucket_on_every_node(cluster, own_bucket, session) -> None:
    url = f"{cluster.url('n1')}/v1/buckets/{own_bucket}"
    files = [f"{cluster.url(node)}/v1/files/{own_bucket}/a" for node in cluster.nodes]
    assert (await session.put(url, json={})).ok
    assert (await session.put(f"{url}/quota", json={"size_bytes_max": 1})).ok
    assert {(await session.put(one, data=b"abc")).status for one in files} == {403}
    assert (await session.delete(url)).ok
    assert {(await session.put(one, data=b"abc")).status for one in files} == {201}
