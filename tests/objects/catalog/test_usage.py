"""The usage of a bucket, added up from the counts of its owners."""

import asyncio
import random

import pytest
from aiohttp import ClientSession

from dynafs.core.wire.messages.listings import CountFiles
from dynafs.errors import ReadQuorumLost, RequestInvalid
from dynafs.local.ports import Usage
from tests.support.local_cluster import LocalCluster


async def change_files(
    cluster: LocalCluster, session: ClientSession, rng: random.Random, sizes: dict[str, int], w: int, count: int
) -> None:
    """Put and delete files at random, each at w owners."""
    for _ in range(count):
        path, size_bytes, name = str(rng.randrange(25)), rng.randrange(3000), rng.choice(list(cluster.nodes))
        url = f"{cluster.file_url(f'demo/{path}', name)}?w={w}"
        if path in sizes and rng.random() < 0.5:
            async with session.delete(url) as response:
                assert response.status == 204
            del sizes[path]
        else:
            async with session.put(url, data=bytes(size_bytes)) as response:
                assert response.status == 201
            sizes[path] = size_bytes


async def check(cluster: LocalCluster, sizes: dict[str, int]) -> None:
    """Check the usage that each node returns, once the owners that a write did not wait for have stored it."""
    right = [Usage(0, 0), Usage(len(sizes), sum(sizes.values()))]
    for node in cluster.nodes.values():
        async with asyncio.timeout(30):
            while (found := await node.services.usage.read(["none", "demo"])) != right:
                assert found[0] == Usage(0, 0)
                await asyncio.sleep(0.01)


async def test_every_file_counts_once_also_while_a_node_is_down(make_cluster, session, rng: random.Random) -> None:
    """Goal: all nodes return the size that clients see, whatever copies exist. Method: four nodes with three copies, of
    which fallbacks keep some while a node is down."""
    cluster, sizes = make_cluster(count=4, healing={"walk_interval_s": 3600}), dict[str, int]()
    await cluster.start()
    await change_files(cluster, session, rng, sizes, w=3, count=40)
    await check(cluster, sizes)
    await cluster.stop("n2")
    await change_files(cluster, session, rng, sizes, w=2, count=40)
    await check(cluster, sizes)
    await cluster.stop("n3", "n4")
    with pytest.raises(ReadQuorumLost):
        await cluster.nodes["n1"].services.usage.read(["demo"])


async def test_partitions_smaller_than_a_slice_are_counted_at_all_owners(make_cluster, session, rng) -> None:
    """A ring of very many partitions gives the same numbers while all nodes are up."""
    cluster, sizes = make_cluster(count=4, n=2, r=1, w=2, cluster={"partitions": 4096}), dict[str, int]()
    await cluster.start()
    await change_files(cluster, session, rng, sizes, w=2, count=40)
    await check(cluster, sizes)


async def test_malformed_requests_for_counts_are_rejected(cluster: LocalCluster) -> None:
    call = cluster.nodes["n1"].services.cluster.call
    for request, body in ((CountFiles(["a"]), b"\1"), (CountFiles(["a"] * 257), b"\1" * 1024)):
        with pytest.raises(RequestInvalid):
            await call("n1", request, body)
