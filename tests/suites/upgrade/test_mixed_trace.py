"""Members of earlier releases cannot be traced, and a trace says so."""

from dynafs.client import DynafsClient
from tests.support.processes import ProcessCluster
from tests.support.releases import release
from tests.support.waiting import first


async def test_old_members_are_named_and_followed_once_upgraded(tmp_path):
    cluster, states = ProcessCluster(tmp_path / "data"), {}

    async def states_become(**expected):
        await first(updates, lambda update: states.update(update.nodes) or states == expected)

    try:
        await cluster.launch("n2", source=release("cec9fe5e", tmp_path))
        await cluster.launch("n3", source=release("ef88f0bc", tmp_path))
        await cluster.start("n1")
        async with DynafsClient(cluster.url("n1"), is_ring_aware=False) as client, client.trace() as updates:
            await states_become(n1="followed", n2="too_old", n3="too_old")
            await cluster.stop("n3")
            await cluster.launch("n3")
            await states_become(n1="followed", n2="too_old", n3="followed")
    finally:
        await cluster.stop()
