"""A client that opens hundreds of connections does not delay the first one of another."""

import asyncio
import socket
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
import uvloop

from dynafs.http.connections.tls import handshake
from dynafs.local.threads.sockets import arrived_bytes
from dynafs.sim.environment.loop import run_virtually
from tests.support.local_cluster import LocalCluster
from tests.support.native.idle_clients import client_hello
from tests.support.waiting import WAIT_S_MAX

CROWD = 200


def test_a_handshake_overtakes_those_of_another_address(tmp_path, monkeypatch):
    monkeypatch.setattr("dynafs.http.connections.tls.handshake.CROWD_AFTER_S", WAIT_S_MAX)

    async def main():
        cluster = LocalCluster(tmp_path, count=1, n=1, r=1, w=1, http={"tls_auto": True})
        with ExitStack() as stack:
            try:
                await cluster.launch("n1")
                hello, clients = client_hello(), []
                # The event loop stands still meanwhile, so all of them wait in the kernel's queue.
                for host in ["127.0.0.1"] * CROWD + ["127.0.0.2"]:
                    address = "127.0.0.1", cluster.http_ports["n1"]
                    clients.append(stack.enter_context(socket.create_connection(address, WAIT_S_MAX, (host, 0))))
                    clients[-1].sendall(hello)
                async with asyncio.timeout(WAIT_S_MAX):
                    while not arrived_bytes(clients[-1].fileno()):
                        await asyncio.sleep(0.001)
                    return sum(arrived_bytes(one.fileno()) > 0 for one in clients)
            finally:
                await cluster.stop()

    assert uvloop.run(main()) < CROWD / 4


@pytest.mark.parametrize(
    ("request_count", "waited_s", "is_batched"), [(1, 0, False), (1, 2, True), (2, 2, False), (2, 6, True)]
)
def test_pool_that_reuses_its_connections_waits_longer_than_a_crowd(request_count, waited_s, is_batched):
    """Real connections cannot be timed to iterations of the event loop."""
    begun = []

    class Waiting:
        begin_exchange = begun.append

    async def main():
        loop = asyncio.get_running_loop()
        earlier = SimpleNamespace(time=lambda: loop.time() - waited_s)
        connection = SimpleNamespace(address="a", loop=earlier, request_count=request_count)
        handshakes = handshake.Handshakes(None, None, WAIT_S_MAX)
        for _ in range(CROWD):
            handshakes.queue(connection, Waiting(), b"")
        await asyncio.sleep(0)
        assert (len(begun) > 2) == is_batched
        await asyncio.sleep(1)
        assert len(begun) == CROWD

    run_virtually(main())


async def test_client_that_has_left_gets_no_key_exchange(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"tls_auto": True})
    await cluster.launch("n1")
    with socket.create_connection(("127.0.0.1", cluster.http_ports["n1"]), WAIT_S_MAX) as client:
        client.sendall(client_hello())
        client.shutdown(socket.SHUT_WR)
        assert await asyncio.to_thread(client.recv, 1) == b""
