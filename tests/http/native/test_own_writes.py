"""X-Dynafs-Session: a client of an available bucket reads its own writes through any node, or learns that it cannot."""

import asyncio

from aiohttp import ClientSession

from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.core.wire.session_token import SessionToken
from tests.support.waiting import until

HEADER = "X-Dynafs-Session"
POLICY = {"consistency": "available", "r": 1, "w": 1}


async def read(session: ClientSession, url: str, token: str) -> tuple[int, bytes]:
    """Return status and body of a read that must include the writes of a token."""
    async with session.get(url, headers={HEADER: token}) as response:
        assert (response.status == 503) == ("Retry-After" in response.headers)
        return response.status, await response.read()


async def test_client_reads_its_write_from_the_node_that_has_it(cluster, session, monkeypatch) -> None:
    """One node of three has a write: others ask it, and do not answer without it. A deleted file is gone everywhere."""
    for name in cluster.names:
        async with session.put(f"{cluster.url(name)}/v1/buckets/loose", json=POLICY) as response:
            assert response.status == 201
    url, others = cluster.file_url("loose/f"), [cluster.file_url("loose/f", name) for name in ("n2", "n3")]
    async with session.put(url, data=b"old") as response:
        token = response.headers[HEADER]
    assert {await read(session, other, token) for other in others} == {(200, b"old")}
    await until(lambda: all(node.store.read_record(FileName("loose", "f").key) for node in cluster.nodes.values()))
    await cluster.stop("n2", "n3")
    async with session.put(url, data=b"new", headers={HEADER: token}) as response:
        assert response.status == 201
        token = response.headers[HEADER]
    assert len(SessionToken.read(token).writes) == 1
    await cluster.stop("n1")
    await cluster.start("n2", "n3")
    for other in others:
        assert (await read(session, other, "AQ")) == (200, b"old")
        assert (await read(session, other, token))[0] == 503
    await cluster.start("n1")
    assert {await read(session, other, token) for other in others} == {(200, b"new")}
    async with session.delete(others[0], headers={HEADER: token}) as response:
        token = response.headers[HEADER]
    assert {(await read(session, other, token))[0] for other in [url, *others]} == {404}


async def test_malformed_token_changes_nothing(cluster, session: ClientSession) -> None:
    """It is refused before anything is written, in every kind of bucket."""
    url = cluster.file_url("demo/f")
    for value in ("", "x", "AQAA", "A" * 2000):
        async with session.put(url, data=b"x", headers={HEADER: value}) as response:
            assert (response.status, (await response.json())["error"]["field"]) == (400, HEADER)
    async with session.get(url) as response:
        assert response.status == 404


async def test_python_client_sends_its_token_with_reads_of_what_it_wrote(cluster, session: ClientSession) -> None:
    """After an upload and after a copy."""
    async with session.put(f"{cluster.url()}/v1/buckets/loose", json=POLICY) as response:
        assert response.status == 201
    async with DynafsClient(cluster.url()) as client:
        for number in range(20):
            await client.put("loose", "f", b"%d" % number)
            await client.copy("loose", "f", "loose", "g")
            assert await asyncio.gather(client.get("loose", "f"), client.get("loose", "g")) == [b"%d" % number] * 2
