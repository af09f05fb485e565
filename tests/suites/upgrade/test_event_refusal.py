"""A member of an earlier release reports no events, so targets and listeners have to wait for its upgrade."""

from tests.support.contract.receiver import receiver
from tests.support.lost_nodes import run, wait_for
from tests.support.processes import ProcessCluster
from tests.support.releases import release


async def test_member_of_0_2_prevents_targets_and_listeners(tmp_path) -> None:
    cluster = ProcessCluster(tmp_path / "data")
    try:
        await cluster.start("n1", "n2")
        await cluster.start("n3", source=release("9cba1069", tmp_path))
        await wait_for(cluster, "ring check", "all 3 nodes are up and agree")
        await run(cluster, "mb photos")
        async with receiver() as hook:
            for command in (f"target set app {hook.url}", "watch photos"):
                assert "upgrade n3 first" in await run(cluster, command, code=2)
        assert "no targets" in await run(cluster, "target list")
    finally:
        await cluster.stop()
