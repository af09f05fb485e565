"""Searches while nodes of 1.2.0, which cannot nominate names, are members."""

import asyncio

from dynafs.client import DynafsClient
from dynafs.filesystem import DynafsFileSystem
from tests.support.lost_nodes import wait_for
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_one_new_node_searches_the_whole_cluster(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster")
    try:
        await nodes.start("n2", "n3", source=release("419ec34d", tmp_path))
        await nodes.start("n1")
        await wait_for(nodes, "ring check", "all 3 nodes are up and agree")
        async with DynafsClient(nodes.url("n1"), is_ring_aware=False) as client:
            await client.make_bucket("old")
            await client.set_versioning("old", "enabled")
            for size_bytes, path in enumerate(("a/b/1.pdf", "a/2.txt", "3.pdf", "4.pdf", "5.txt")):
                await client.put("old", path, bytes(size_bytes))
            await client.delete_many("old", ["4.pdf", "5.txt"])
            assert [one.path async for one in client.find(name="*.pdf", sort="size", limit=1)] == ["3.pdf"]
            assert [one.path async for one in client.find("old", name="*.pdf", deleted=True)] == ["4.pdf"]
        for name in "n1", "n2":
            fs = DynafsFileSystem(nodes.url(name), skip_instance_cache=True)
            assert await asyncio.to_thread(fs.glob, "old/**/*.pdf") == ["old/3.pdf", "old/a/b/1.pdf"]
    finally:
        await nodes.stop()
