"""Taking nodes out of service, and what is refused because others are needed."""

import asyncio

import pytest
from aiohttp import ClientSession

from tests.support.local_cluster import LocalCluster
from tests.support.lost_nodes import run
from tests.support.operating.new_nodes import newcomer
from tests.support.waiting import until, until_equal


async def act(session: ClientSession, cluster: LocalCluster, path: str) -> tuple[int, dict]:
    async with session.post(f"{cluster.url()}/v1/{path}") as response:
        return response.status, await response.json()


async def stage(session: ClientSession, cluster: LocalCluster, **change: object) -> tuple[int, dict]:
    async with session.post(f"{cluster.url()}/v1/ring/stage", json=change) as response:
        return response.status, await response.json()


async def readiness(session: ClientSession, cluster: LocalCluster, name: str) -> str:
    async with session.get(f"{cluster.url(name)}/readyz") as response:
        return (await response.json())["status"]


async def wait_ready(cluster: LocalCluster, name: str) -> None:
    """A node that has just connected is not ready until a peer has sent its ring and checked its disk."""
    await until_equal("ready", cluster.nodes[name].services.readiness)


async def wait_seen_down(cluster: LocalCluster, seer: str, name: str) -> None:
    await until(lambda: not cluster.nodes[seer].services.cluster.is_up(name))


async def test_drained_node_is_not_ready_but_serves(cluster: LocalCluster, session: ClientSession) -> None:
    """Load balancers stop sending requests to it; others are still served; resume ends it."""
    await wait_ready(cluster, "n2")
    status, reply = await act(session, cluster, "nodes/n2/drain")
    assert (status, reply) == (202, {"node": "n2", "action": "drain"})
    assert await readiness(session, cluster, "n2") == "draining"
    async with session.put(cluster.file_url("demo/late", "n2"), data=b"x") as response:
        assert response.status == 201
    async with session.get(f"{cluster.url()}/v1/ring/status") as response:
        reply = await response.json()
    assert [row["node"] for row in reply["nodes"] if row["is_draining"]] == ["n2"]
    assert any("dynafs node resume n2" in problem for problem in reply["problems"])
    assert (await act(session, cluster, "nodes/n2/resume"))[0] == 202
    assert await readiness(session, cluster, "n2") == "ready"


async def test_two_nodes_are_not_drained_at_the_same_moment(cluster: LocalCluster, session: ClientSession) -> None:
    """By two operators, each through another node: one of them at most is let, and what is refused stays in service."""
    for _ in range(20):
        orders = [("n1", "n2"), ("n2", "n3"), ("n3", "n1")]
        posts = [session.post(f"{cluster.url(via)}/v1/nodes/{node}/drain") for via, node in orders]
        statuses = {}
        for (_, node), response in zip(orders, await asyncio.gather(*posts), strict=True):
            statuses[node] = response.status
            response.release()
        drained = {name for name in cluster.names if await readiness(session, cluster, name) == "draining"}
        assert set(statuses.values()) <= {202, 409}
        assert drained == {name for name, status in statuses.items() if status == 202}
        assert len(drained) <= 1
        for name in drained:
            assert (await act(session, cluster, f"nodes/{name}/resume"))[0] == 202


async def test_node_that_is_needed_is_not_drained(cluster: LocalCluster, session: ClientSession) -> None:
    """With one of three nodes away, no other one can be drained; the error names the one that is away."""
    await wait_ready(cluster, "n3")
    assert (await act(session, cluster, "nodes/n2/drain?for_restart=true"))[0] == 202
    for query in ("", "?for_restart=true"):
        status, reply = await act(session, cluster, f"nodes/n3/drain{query}")
        assert (status, reply["error"]["code"]) == (409, "not_safe")
        assert "n2 is being drained" in reply["error"]["message"]
    assert await readiness(session, cluster, "n3") == "ready"
    assert (await act(session, cluster, "nodes/n2/resume"))[0] == 202
    assert (await act(session, cluster, "nodes/n3/drain"))[0] == 202


async def test_node_that_is_about_to_restart_is_not_counted_on(cluster: LocalCluster, session: ClientSession) -> None:
    """A restart that cannot be carried out leaves the node in service."""
    for name in cluster.names:
        await wait_ready(cluster, name)
    assert (await act(session, cluster, "nodes/n2/restart"))[0] == 503
    assert await readiness(session, cluster, "n2") == "ready"
    for node in cluster.nodes.values():
        node.status.restart = lambda: None
    assert (await act(session, cluster, "nodes/n2/restart"))[0] == 202
    status, reply = await act(session, cluster, "nodes/n3/restart")
    assert (status, "n2 is being drained" in reply["error"]["message"]) == (409, True)
    assert (await act(session, cluster, "nodes/n3/restart?force=true"))[0] == 202


@pytest.mark.parametrize(
    ("count", "options", "is_refused"),
    [
        (3, "--w 3", True),
        (3, "--available --w 3", True),
        (4, "--available --w 3", False),
        (4, "--available --r 3", True),
    ],
)
async def test_restart_is_refused_if_it_would_stop_a_bucket(make_cluster, session, count, options, is_refused) -> None:
    cluster = make_cluster(count=count)
    await cluster.start()
    for name in cluster.names:
        await wait_ready(cluster, name)
    await run(cluster, f"mb special {options}")
    status, reply = await act(session, cluster, "nodes/n2/restart")
    assert (status == 409, "bucket special" in reply["error"]["message"]) == (is_refused, is_refused)
    await cluster.stop("n2")
    assert ("bucket special" in await run(cluster, "status", code=2 if is_refused else 1)) == is_refused


async def test_orders_that_cannot_be_followed_say_so(cluster: LocalCluster, session: ClientSession) -> None:
    """Unknown nodes, actions and flags; a node that cannot restart itself; an invalid rate."""
    for path, status, part in (
        ("nodes/n9/drain", 404, "n9"),
        ("nodes/n9/resume", 404, "n9"),
        ("nodes/n2/explode", 404, "route"),
        ("nodes/n2/drain?for_restart=maybe", 400, "for_restart"),
        ("nodes/n2/resume?for_restart=true", 400, "unknown"),
        ("nodes/n2/restart", 503, "dynafs serve"),
        ("ring/throttle", 400, "bytes_per_s_max"),
        ("ring/throttle?bytes_per_s_max=-1", 400, "whole number"),
    ):
        got, reply = await act(session, cluster, path)
        assert (got, part in reply["error"]["message"]) == (status, True), (path, reply)
    async with session.get(f"{cluster.url()}/v1/nodes/n2/drain") as response:
        assert (response.status, response.headers["Allow"]) == (405, "POST, OPTIONS")


async def test_throttle_is_set_on_every_node(cluster: LocalCluster, session: ClientSession) -> None:
    """One order to any node; 0 takes it back; a node that is away is named."""
    own = cluster.nodes["n3"].services.rebalancer.job.status.bytes_per_s_max
    status, reply = await act(session, cluster, "ring/throttle?bytes_per_s_max=4096")
    assert (status, reply) == (200, {"bytes_per_s_max": 4096, "failed": {}, "reached": ["n1", "n2", "n3"]})
    assert {node.services.rebalancer.job.status.bytes_per_s_max for node in cluster.nodes.values()} == {4096}
    await act(session, cluster, "ring/throttle?bytes_per_s_max=0")
    job = cluster.nodes["n3"].services.rebalancer.job
    assert job.pace_s(own, own) == 1.0
    await cluster.stop("n2")
    await wait_seen_down(cluster, "n1", "n2")
    _, reply = await act(session, cluster, "ring/throttle?bytes_per_s_max=1")
    assert list(reply["failed"]) == ["n2"]
    assert reply["reached"] == ["n1", "n3"]


async def test_throttle_is_set_on_nodes_that_are_staged(cluster: LocalCluster, session: ClientSession) -> None:
    """A node that joins fetches more than all others, from the moment of the commit."""
    node = newcomer(cluster, "n4", seed="n2")
    await node.start()
    # It may have connected before gossip brings its address.
    await until(lambda: cluster.nodes["n1"].services.newcomers.waiting.get("n4"))
    assert (await stage(session, cluster, kind="join", node="n4"))[0] == 200
    await until(lambda: cluster.nodes["n1"].services.cluster.is_up("n4"))
    status, reply = await act(session, cluster, "ring/throttle?bytes_per_s_max=4096")
    assert (status, reply["failed"]) == (200, {})
    assert node.services.rebalancer.job.status.bytes_per_s_max == 4096


async def test_leaving_is_refused_while_too_few_others_are_up(make_cluster, session: ClientSession) -> None:
    """One of five nodes can leave while the others are up, whether it is up or down; with two down none can."""
    cluster = make_cluster(count=5)
    await cluster.start()
    await cluster.stop("n5")
    await wait_seen_down(cluster, "n1", "n5")
    for node in ("n5", "n4"):
        status, reply = await stage(session, cluster, kind="leave", node=node)
        assert status == 200, reply
        await act(session, cluster, "ring/clear")
    await cluster.stop("n4")
    await wait_seen_down(cluster, "n1", "n4")
    for node in ("n5", "n3"):
        status, reply = await stage(session, cluster, kind="leave", node=node)
        assert (status, reply["error"]["code"]) == (409, "not_safe")
        assert "n4 is down, n5 is down" in reply["error"]["message"]
    async with session.get(f"{cluster.url()}/v1/ring/plan") as response:
        assert (await response.json())["staged"] == []
    status, reply = await stage(session, cluster, kind="weight", node="n3", weight=2)
    assert status == 200


async def test_nobody_is_drained_while_another_lacks_something(make_cluster, session: ClientSession) -> None:
    """A node that was away and has not got back yet what it missed is no copy to count on."""
    # The last hint may be stored after the run that is requested below.
    cluster = make_cluster(count=4, healing={"handoff_interval_s": 1.0})
    await cluster.start()
    for name in cluster.names:
        cluster.nodes[name].services.handoff.job.pause()
    async with session.put(cluster.file_url("demo/first"), data=b"x") as response:
        assert response.status == 201
    await cluster.stop("n3")
    await wait_seen_down(cluster, "n1", "n3")
    for number in range(12):
        async with session.put(cluster.file_url(f"demo/f{number}"), data=b"x") as response:
            assert response.status == 201
    await cluster.launch("n3")
    await cluster.wait_connected()
    status, reply = await act(session, cluster, "nodes/n2/drain?for_restart=true")
    assert (status, "n3 lack writes that other nodes store hints for" in reply["error"]["message"]) == (409, True)
    for name in cluster.names:
        cluster.nodes[name].services.handoff.job.run_now()
    async with asyncio.timeout(60):
        while (await act(session, cluster, "nodes/n2/drain?for_restart=true"))[0] != 202:
            await asyncio.sleep(0.1)
