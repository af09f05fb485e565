"""Deletes of many files in a cluster with a node of an earlier release."""

from dynafs.client import DynafsClient, FileToDelete
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_deletes_through_an_old_node_and_beside_one(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", 2)
    try:
        await nodes.launch("n1", source=release("9cba1069", tmp_path))
        await nodes.launch("n2")
        await nodes.wait_ready()
        for name in nodes.names:
            async with DynafsClient(nodes.url(name), is_ring_aware=False) as client:
                for path in ("a", "b", "kept"):
                    await client.put("demo", path, b"contents")
                results = await client.delete_many("demo", ["a", "b", "a", FileToDelete("kept", if_match="0"), ""])
                assert [one.status for one in results] == [204, 204, 404, 412, 400], name
                assert results[3].error.code == "precondition_failed"
                assert [file.path async for file in client.list("demo")] == ["kept"]
    finally:
        await nodes.stop()
