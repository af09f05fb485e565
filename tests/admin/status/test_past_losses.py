"""The status knows what a cluster has ever lost, also after restarts and the end of an alarm."""

import shutil

import pytest

from dynafs.client import DynafsClient
from dynafs.cluster.membership.disk_history import STATE_FACT
from tests.support.lost_nodes import request, wait_for
from tests.support.waiting import until


async def boot(cluster):
    await cluster.start()
    await until(lambda: all(node.services.disk.is_complete for node in cluster.nodes.values()))


async def past_losses(cluster):
    async with DynafsClient(cluster.url("n1"), is_ring_aware=False) as client:
        return (await client.status()).past_losses


@pytest.mark.parametrize(("copies", "words"), [(1, "has lost confirmed writes"), (2, "has lost a disk")])
async def test_replaced_disk_is_remembered(make_cluster, copies, words):
    cluster = make_cluster(count=2, n=copies, r=1, w=copies)
    await boot(cluster)
    assert (await request(cluster, "n1", "/v1/files/demo/a", "PUT", data=b"body"))[0] == 201
    await cluster.stop()
    await boot(cluster)
    await wait_for(cluster, "status", "All data is")
    assert await past_losses(cluster) == []
    await cluster.stop()
    shutil.rmtree(cluster.path / "n2")
    await boot(cluster)
    await cluster.stop()
    (cluster.path / "n2/lost-writes").unlink(missing_ok=True)
    await boot(cluster)
    await wait_for(cluster, "status", "All data is")
    assert [one.startswith(f"n2 {words}") for one in await past_losses(cluster)] == [True]


async def test_past_under_an_older_release_is_unknown(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await boot(cluster)
    await cluster.nodes["n1"].store.put_fact(STATE_FACT, b'{"is_complete": true}')
    await cluster.stop()
    await boot(cluster)
    assert "n1 has run an older release; it is unknown" in (await past_losses(cluster))[0]


async def test_past_of_a_silent_node_is_unknown(make_cluster):
    cluster = make_cluster()
    await boot(cluster)
    await cluster.stop("n3")
    assert await past_losses(cluster) == ["it is unknown whether n3 has ever lost data, because it does not answer"]
