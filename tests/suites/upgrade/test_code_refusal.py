"""An erasure code needs every member to be upgraded."""

from tests.support.lost_nodes import run, wait_for
from tests.support.processes import ProcessCluster
from tests.support.releases import release


async def test_member_of_0_2_prevents_the_code(tmp_path) -> None:
    """The nodes have the settings of `dynafs dev`, which need no other change."""
    cluster = ProcessCluster(tmp_path / "data")
    try:
        await cluster.start("n1", "n2")
        assert "start n3 first" in await run(cluster, "ring stage code 4+2", code=1)
        await cluster.start("n3", source=release("9cba1069", tmp_path))
        for name in ("n1", "n3"):
            await wait_for(cluster, "ring check", "all 3 nodes are up and agree", name)
        assert "upgrade n3 first: erasure coding" in await run(cluster, "ring stage code 4+2", code=1)
        assert "nothing is staged" in await run(cluster, "ring plan")
        await cluster.stop("n3")
        await cluster.start("n3")
        await wait_for(cluster, "ring stage code 4+2", "staged for epoch 2")
        await cluster.stop("n3")
        assert "start n3 first" in await run(cluster, "ring commit --yes", code=1)
    finally:
        await cluster.stop()
