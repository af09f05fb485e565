"""Deletes of many files in a cluster with a node of an earlier release."""

from datetime import date

from dynafs.client import DynafsClient, FileToDelete
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from tests.support.processes import PatientCluster
from tests.support.releases import release
from tests.support.waiting import until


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


async def test_objects_expire_and_versions_are_removed_beside_wire_versions_7_and_8(tmp_path):
    nodes = PatientCluster(tmp_path / "cluster", 3)
    try:
        await nodes.launch("n1")
        for name, commit in (("n2", "cec9fe5e"), ("n3", "ef88f0bc")):
            await nodes.launch(name, source=release(commit, tmp_path))
        await nodes.wait_ready()
        async with DynafsClient(nodes.url("n1"), is_ring_aware=False) as client:
            for path in ("kept", *(f"old/{number}" for number in range(20))):
                await client.put("demo", path, b"contents", w=3)
            rule = LifecycleRule(id="old", prefix="old/", expire_on=date(2020, 1, 1))
            await client.set_lifecycle("demo", Lifecycle((rule,)))
            for name in nodes.names:
                await client.act_on_job("lifecycle", "start", node=name)

            async def have_expired():
                return [file.path async for file in client.list("demo")] == ["kept"]

            await until(have_expired)
            await client.set_versioning("demo", "enabled")
            stored = [await client.put("demo", path, b"contents") for path in "aaaabb"]
            results = await client.delete_many("demo", [FileToDelete(one.path, one.version_id) for one in stored])
            assert [one.status for one in results] == [204] * 6
            assert [one.path async for one in client.list_versions("demo")] == ["kept"]
    finally:
        await nodes.stop()
