"""Chunks with corrupt or missing copies: reads find a good one and repair the others."""

import os
from pathlib import Path

import pytest
from aiohttp import ClientPayloadError, ClientSession

from tests.support.file_requests import get, put
from tests.support.local_cluster import REQUEST_S
from tests.support.proxy import Proxy
from tests.support.waiting import until_equal

MIB = 1 << 20


@pytest.fixture
async def cluster(make_cluster):
    """Return a cluster without hedges: a read that one of them wins learns nothing about the first owner's copy."""
    made = make_cluster(timeouts={"hedge_min_ms": 60_000, "request_s": REQUEST_S})
    await made.start()
    return made


async def copies_at(cluster, session: ClientSession, node: str) -> list[str]:
    """Return the states of a node's copies of the chunks of demo/a."""
    async with session.get(f"{cluster.url()}/v1/metadata/demo/a") as response:
        return [chunk["copies"][node] for chunk in (await response.json())["chunks"]]


@pytest.mark.everyday
async def test_byte_flipped_on_the_way_to_a_replica_is_refused_and_not_counted(make_cluster, session) -> None:
    """The replica verifies the chunk's checksum, also on unsealed connections.

    The write succeeds on the other nodes, or fails if there are too few.
    """
    cluster = make_cluster(peers={"seal": "never"})
    proxies = []
    for name in ("n2", "n3"):
        proxy = Proxy(cluster.peer_ports[name])
        cluster.addresses["n1", name] = await proxy.start()
        proxies.append(proxy)
    await cluster.start()
    marker = b"MARK" * 8

    def flip(data: bytes) -> bytes:
        return data.replace(marker, b"XARK" * 8)

    proxies[0].damage = flip
    # Twice, because the proxy misses a marker that is split between two pieces.
    contents = os.urandom(200_000) + 2 * marker + os.urandom(200_000)
    async with session.put(cluster.file_url("demo/a"), data=contents) as response:
        assert response.status == 201
    async with session.get(f"{cluster.url('n3')}/v1/metadata/demo/a") as response:
        (chunk,) = (await response.json())["chunks"]
    assert chunk["copies"] == {"n1": "present", "n2": "missing", "n3": "present"}
    proxies[1].damage = flip
    async with session.put(cluster.file_url("demo/b"), data=contents + b"!") as response:
        error = (await response.json())["error"]
        assert (response.status, error["code"]) == (503, "write_quorum_lost")
        assert error["failures"] == {"n2": "chunk_mismatch", "n3": "chunk_mismatch"}
        assert error["outcome"] == "not_written"
    assert await get(session, cluster.file_url("demo/a", "n2")) == (200, contents)
    for proxy in proxies:
        await proxy.close()


@pytest.mark.everyday
async def test_byte_flipped_on_disk_is_never_served_and_heals(cluster, session: ClientSession, tmp_path: Path) -> None:
    """A GET through the node with the corrupt copy returns the right bytes, and a good copy replaces the corrupt
    one."""
    contents = os.urandom(9 * MIB)
    assert await put(session, cluster.file_url("demo/a?w=3"), contents) == 201
    (segment,) = (tmp_path / "cluster0/n1/segments").iterdir()
    damaged = bytearray(segment.read_bytes())
    for position in (500_000, 6_500_000, 9_000_000):
        damaged[position] ^= 0x40
    segment.write_bytes(damaged)
    assert await get(session, cluster.file_url("demo/a", "n2")) == (200, contents)
    assert await get(session, cluster.file_url("demo/a", "n1")) == (200, contents)
    await until_equal(["present"] * 3, lambda: copies_at(cluster, session, "n1"))


async def test_owner_that_lost_a_chunk_gets_it_back_from_a_read(cluster, session: ClientSession) -> None:
    """A read through an owner without its copy fetches the chunk from another owner and stores it."""
    contents = os.urandom(5 * MIB)
    await cluster.stop("n3")
    assert await put(session, cluster.file_url("demo/a"), contents) == 201
    await cluster.start("n3")
    assert await get(session, cluster.file_url("demo/a", "n3")) == (200, contents)
    await until_equal(["present"] * 2, lambda: copies_at(cluster, session, "n3"))


@pytest.mark.everyday
async def test_chunk_that_cannot_be_had_mid_stream_cuts_the_connection(cluster, session: ClientSession) -> None:
    """A download that cannot continue breaks the connection; one that cannot begin gets 503."""
    contents = os.urandom(13 * MIB)
    assert await put(session, cluster.file_url("demo/a"), contents) == 201
    async with session.get(f"{cluster.url()}/v1/metadata/demo/a") as response:
        ids = [bytes.fromhex(chunk["id"]) for chunk in (await response.json())["chunks"]]
    # The PUT was acknowledged by two owners; a copy that arrives at the third one later would be read.
    await until_equal({"present"}, lambda: {n.store.chunk_state(one) for n in cluster.nodes.values() for one in ids})
    for name in cluster.names:
        cluster.rows(name).delete("chunks", ids[2])
    with pytest.raises(ClientPayloadError):
        await get(session, cluster.file_url("demo/a"))
    for name in cluster.names:
        cluster.rows(name).delete("chunks", ids[0])
    async with session.get(cluster.file_url("demo/a")) as response:
        assert (response.status, (await response.json())["error"]["code"]) == (503, "chunk_unavailable")
