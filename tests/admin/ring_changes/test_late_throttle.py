"""`dynafs ring throttle` also limits the nodes that were not there to hear it."""

from dynafs.cluster.jobs.job import UNLIMITED
from tests.support.lost_nodes import change_ring, run, wait_for
from tests.support.operating.new_nodes import newcomer
from tests.support.waiting import until

MIB = 1 << 20


def limits(cluster, job="ring"):
    return {name: node.services.jobs[job].status.bytes_per_s_max for name, node in cluster.nodes.items()}


async def test_commit_limits_newcomers_and_restarted_members_unless_they_have_their_own_limit(cluster):
    await run(cluster, "ring throttle 1")
    await run(cluster, "jobs --node n2 --limit ring=5")
    await cluster.stop("n3")
    await cluster.start("n3")
    await newcomer(cluster, "n4", "n1").start()
    await wait_for(cluster, "ring status", "n4 waits at")
    await change_ring(cluster, "join n4")
    assert limits(cluster) == {"n1": MIB, "n2": 5 * MIB, "n3": MIB, "n4": MIB}
    assert set(limits(cluster, "conversion").values()) == {MIB}

    await run(cluster, "ring throttle 0")
    await change_ring(cluster)
    assert set(limits(cluster).values()) == {UNLIMITED}


async def test_member_that_gets_its_share_back_is_limited(make_cluster):
    healing = {"out_after_s": 0.5, "rebuild_after_s": 0.5}
    cluster = make_cluster(count=4, healing=healing, timeouts={"request_s": 2.0, "ping_timeout_s": 4.0})
    await cluster.start()
    await run(cluster, "ring throttle 1")
    await cluster.stop("n1")
    await wait_for(cluster, "status", "its data has been rebuilt on the others", "n2")
    await cluster.launch("n1")
    await until(lambda: cluster.nodes["n2"].services.cluster.view.ring.loads["n1"], 60)
    assert limits(cluster)["n1"] == MIB
