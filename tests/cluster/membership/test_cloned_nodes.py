"""Two processes that claim to be one node, as after cloning a machine."""

import re
import shutil

import pytest

from dynafs.launch.node import Node
from tests.support.lost_nodes import QUICK, request, wait_for
from tests.support.ports import free_port
from tests.support.processes import ProcessCluster
from tests.support.waiting import until


@pytest.fixture
def connect_s():
    """A refused process waits a little more than twice as long for its original."""
    return 1.0


@pytest.fixture
async def cluster(make_cluster, connect_s):
    """Three running nodes, and a copy of the directory of n3."""
    cluster = make_cluster(timeouts={"request_s": 2.0, "connect_s": connect_s})
    await cluster.start()
    assert (await request(cluster, "n1", "/v1/files/demo/old", "PUT", data=b"old"))[0] == 201
    await cluster.stop("n3")
    shutil.copytree(cluster.path / "n3", cluster.path / "clone")
    await cluster.start("n3")
    return cluster


async def start_alone(cluster, name, **tables):
    """Start a node without waiting until all nodes are connected."""
    cluster.nodes[name] = Node(cluster.settings(name, **tables))
    await cluster.nodes[name].start()


async def start_clone(cluster):
    """Start another n3, and return its address."""
    cluster.peer_ports["clone"] = free_port()
    cluster.http_ports["clone"] = free_port()
    address = f"127.0.0.1:{cluster.peer_ports['clone']}"
    await start_alone(cluster, "clone", node={"name": "n3", "advertise": address})
    return address


@pytest.mark.parametrize("has_data", [True, False])
async def test_the_later_process_is_refused_and_the_status_names_both(cluster, has_data):
    if not has_data:
        shutil.rmtree(cluster.path / "clone")
    address = await start_clone(cluster)
    assert (await request(cluster, "clone", "/v1/files/demo/new", "PUT", data=b"new"))[0] == 503
    both = f"n3 was started twice: at 127.0.0.1:{cluster.peer_ports['n3']}, and at {address}, which is refused"
    for name in ("n1", "n3", "clone"):
        await wait_for(cluster, "status", f"{both}.*Next: stop the refused process", name)
    assert await request(cluster, "n3", "/v1/files/demo/old?r=3") == (200, b"old")
    await cluster.stop("clone")
    await wait_for(cluster, "status", "^(?!.*twice).*Next")
    assert not list((cluster.path / "n3").glob("aside-*"))


async def test_a_refused_copy_takes_over_when_it_is_restarted_after_the_original_has_stopped(cluster):
    await start_clone(cluster)
    await wait_for(cluster, "status", "started twice", "clone")
    await cluster.stop("n3")
    await cluster.stop("clone")
    await start_clone(cluster)
    await until(lambda: cluster.nodes["n1"].pool.is_up("n3") and cluster.nodes["clone"].services.disk.is_serving)
    assert await request(cluster, "n1", "/v1/files/demo/old?r=3") == (200, b"old")
    await wait_for(cluster, "status", "^(?!.*twice).*Next")


@pytest.mark.parametrize("connect_s", [8.0])
async def test_a_restarted_peer_waits_for_the_original_although_the_clone_calls_first(cluster):
    address = await start_clone(cluster)
    await wait_for(cluster, "status", "started twice", "clone")
    await cluster.stop("n1")
    await cluster.stop("n3")
    await start_alone(cluster, "n1")
    await wait_for(cluster, "status", f"at another address, and at {address}, which is refused")
    await start_alone(cluster, "n3")
    await until(lambda: cluster.nodes["n3"].pool.is_up("n1"))
    assert not cluster.nodes["clone"].pool.is_up("n1")


async def test_a_silent_node_can_move_and_its_former_process_restarts(tmp_path):
    """That process would not notice that it lacks the writes which its successor has acknowledged."""
    cluster = ProcessCluster(tmp_path, 3, room=4, **QUICK)
    try:
        await cluster.start()
        address = f"127.0.0.1:{cluster.peer_port('n4')}"
        cluster.configs["n4"] = shutil.copy(cluster.configs["n3"], tmp_path / "n4.toml")
        node = (
            f'[node]\nname = "n3"\ndata_dir = "{cluster.data("n4")}"\nlisten = "{address}"\nadvertise = "{address}"\n'
        )
        settings = re.sub(r"\[node\][^[]*", node, cluster.configs["n3"].read_text())
        cluster.configs["n4"].write_text(settings.replace(f':{cluster.port + 2}"', f':{cluster.port + 3}"'))
        await cluster.stop("n3")
        shutil.copytree(cluster.data("n3"), cluster.data("n4"))
        await cluster.start("n3")
        with cluster.frozen("n3"):
            await cluster.start("n4")
            await cluster.stop("n4")
        await until(lambda: "node.rolled_back" in cluster.log("n3").read_text().partition("node.restarting")[2])
        await wait_for(cluster, "status", "^(?!.*twice).*Next")
    finally:
        await cluster.stop()
