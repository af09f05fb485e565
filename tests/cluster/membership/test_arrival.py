"""A node that has started is ready only when the cluster can spare the next one."""

import shutil

import pytest

from dynafs.admin.maintenance import arrival
from tests.support.coding import turn_code_on
from tests.support.lost_nodes import request
from tests.support.proxy import Proxy
from tests.support.waiting import until, until_equal


@pytest.fixture(params=[("n3", "n1"), ("n1", "n3")], ids=["is not reached", "does not reach"])
async def linked(make_cluster, request):
    """A cluster in which n1 has stopped, and one direction of its link with n3, which is broken."""
    cluster = make_cluster(timeouts={"connect_s": 1.0})
    link = Proxy(cluster.peer_ports[request.param[1]])
    cluster.addresses[request.param] = await link.start()
    await cluster.start()
    await cluster.stop("n1")
    link.damage = lambda _: b""
    yield cluster, link
    await link.close()


async def test_node_is_not_ready_until_it_is_connected_both_ways(linked):
    cluster, link = linked
    await cluster.launch("n1")
    services = cluster.nodes["n1"].services
    await until(services.has_quorum)
    assert (await request(cluster, "n1", "/v1/files/demo/f", "PUT", data=b"served"))[0] == 201
    assert (await request(cluster, "n1", "/readyz"))[0] == 503
    link.damage = lambda data: data
    await until_equal("ready", services.readiness)
    await cluster.stop("n2")
    for name in ("n1", "n3"):
        assert (await request(cluster, name, f"/v1/files/demo/{name}", "PUT", data=b"spared"))[0] == 201


async def test_link_that_stays_broken_does_not_keep_a_node_from_its_clients(linked, monkeypatch):
    cluster, _ = linked
    monkeypatch.setattr(arrival, "MEETING_S_MAX", 0.3)
    await cluster.launch("n1")
    await until_equal("ready", cluster.nodes["n1"].services.readiness)


async def test_node_does_not_wait_for_a_member_that_is_down(make_cluster, monkeypatch):
    monkeypatch.setattr(arrival, "MEETING_S_MAX", 3600)
    cluster = make_cluster()
    await cluster.start()
    await cluster.stop("n1", "n2")
    await cluster.launch("n1")
    await until_equal("ready", cluster.nodes["n1"].services.readiness)


async def test_node_is_not_ready_while_its_fragments_are_needed_and_others_can_serve(make_cluster, monkeypatch):
    monkeypatch.setattr(arrival, "REFILL_PAUSE_S", 0.05)
    cluster = make_cluster()
    await cluster.start()
    await turn_code_on(cluster)
    await cluster.stop("n1")
    shutil.rmtree(cluster.path / "n1" / "index")
    await cluster.launch("n1")
    services = cluster.nodes["n1"].services
    services.jobs["fragments"].pause()
    await until(services.has_quorum)
    for is_draining, expected in ((False, "refilling"), (True, "ready"), (False, "refilling")):
        for name in ("n2", "n3"):
            cluster.nodes[name].status.set_draining(is_on=is_draining)
        await until_equal(expected, services.readiness)
    services.jobs["fragments"].resume()
    await until_equal("ready", services.readiness)
