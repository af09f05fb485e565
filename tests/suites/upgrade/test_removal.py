"""A node of an earlier release gets no all-clear, and gives none."""

from dynafs.local.storage.directory import DataDirectory
from tests.support.lost_nodes import change_ring, run
from tests.support.processes import PatientCluster
from tests.support.releases import release


async def test_an_older_node_cannot_tell(tmp_path):
    cluster = PatientCluster(tmp_path / "data", count=4)
    try:
        await cluster.launch("n4", source=release("56bed286", tmp_path))
        await cluster.start("n1", "n2", "n3")
        await cluster.wait_ready("n4")
        await change_ring(cluster, "leave n4")
        for at in ("n1", "n4"):
            text = await run(cluster, "ring transfers --wait", at)
            assert "cannot tell" in text
            assert "`dynafs census --deep`" in text
            assert "erase" not in text
    finally:
        await cluster.stop()


async def test_a_release_that_does_not_look_for_nested_nodes_clears_none(tmp_path):
    cluster = PatientCluster(tmp_path / "data", count=5)
    try:
        await cluster.launch("n3", "n4", source=release("a7452eb6", tmp_path))
        await cluster.start("n1", "n2", "n5")
        await cluster.wait_ready("n3", "n4")
        DataDirectory(cluster.path / "n5" / "2", "other", "b", "00000000").close()
        await run(cluster, "ring stage leave n5")
        await change_ring(cluster, "leave n4")
        for at in ("n1", "n3"):
            text = await run(cluster, "ring transfers --wait", at)
            assert "can be erased" not in text
            assert "upgrade" in text
            assert "contains node b" in text
    finally:
        await cluster.stop()
