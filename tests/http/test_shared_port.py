"""Several nodes of one machine behind one port."""

import asyncio
import socket

import pytest
from aiohttp import ClientConnectionError, ClientSession, TCPConnector

from dynafs.client import DynafsClient
from dynafs.http.connections.listener import SHARE_CHECK_S
from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port
from tests.support.waiting import WAIT_S_MAX, until


async def test_nodes_share_a_port_and_keep_their_own(make_cluster) -> None:
    """Fresh connections meet different nodes, any of which serves everything; one that stops is not met any more."""
    port = free_port()
    cluster: LocalCluster = make_cluster(http={"shared_listen": f"127.0.0.1:{port}"})
    for name in cluster.names:
        cluster.changes["http"] = {
            "shared_listen": f"127.0.0.1:{port}",
            "listen": f"127.0.0.1:{cluster.http_ports[name]}",
        }
        await cluster.launch(name)
    await cluster.wait_connected()
    # Nodes become ready one by one, and the others leave the port in between.
    await until(lambda: all(node.services.readiness() == "ready" for node in cluster.nodes.values()))
    await asyncio.sleep(SHARE_CHECK_S)
    await until_served_by(port, set(cluster.names))
    shared = f"http://127.0.0.1:{port}/v1/files/demo/f"
    async with ClientSession(connector=TCPConnector(force_close=True)) as session:
        async with session.put(shared, data=b"contents") as response:
            assert response.status == 201
        met = set()
        for _ in range(60):
            async with session.get(shared) as response:
                assert await response.read() == b"contents"
                met.add(response.headers["X-Request-Id"].partition("-")[0])
        assert len(met) > 1
        async with session.get(cluster.file_url("demo/f", "n3")) as response:
            assert response.headers["X-Request-Id"].startswith("n3-")
        gone = next(iter(met))
        await cluster.stop(gone)
        for _ in range(20):
            async with session.get(shared) as response:
                assert response.status == 200
                assert not response.headers["X-Request-Id"].startswith(f"{gone}-")


async def until_served_by(port, names) -> None:
    """Wait until 40 new connections in a row reach exactly these nodes."""
    met = []
    async with ClientSession(connector=TCPConnector(force_close=True)) as session, asyncio.timeout(WAIT_S_MAX):
        while len(met) < 40 or set(met[-40:]) != names:
            try:
                async with session.get(f"http://127.0.0.1:{port}/v1/cluster") as response:
                    request = response.headers.get("X-Request-Id") or response.headers["X-Amz-Request-Id"]
                    met.append(request.partition("-")[0])
            except ClientConnectionError:
                met.clear()
            await asyncio.sleep(0.005)


@pytest.mark.parametrize("api", ["http", "s3"])
async def test_node_that_is_not_ready_takes_clients_only_if_no_other_is(make_cluster, api) -> None:
    port = free_port()
    cluster = make_cluster(**{api: {"shared_listen": f"127.0.0.1:{port}"}})
    await cluster.start()
    await until_served_by(port, {"n1", "n2", "n3"})
    async with DynafsClient(cluster.url()) as client:
        await client.act_on_node("n2", "drain")
        await until_served_by(port, {"n1", "n3"})
        await client.act_on_node("n2", "resume")
    (cluster.path / "n3").rename(cluster.path / "unmounted")
    await until_served_by(port, {"n1", "n2"})
    await cluster.stop("n1", "n2")
    await until_served_by(port, {"n3"})


async def test_shared_port_of_another_program_stops_the_start(make_cluster) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        with pytest.raises(OSError, match=f"{address}.*in use"):
            await make_cluster(s3={"shared_listen": address}).launch("n1")
