"""A slow download of one slice loses its permission like any other, although it may take the fast path."""

import asyncio
import socket
from contextlib import suppress

import pytest

from dynafs.http.connections import feeder
from dynafs.http.connections.connection import ClientConnection
from tests.support.native.fast_path import MIB
from tests.support.s3.both_paths import Node, request
from tests.support.s3.raw_requests import head_of
from tests.support.waiting import until

pytestmark = pytest.mark.everyday


@pytest.fixture
async def node(tmp_path, monkeypatch):
    """A node whose send buffers are as small as on a slow link. Those of loopback would take the whole body."""
    connection_made = ClientConnection.connection_made

    def with_small_buffer(connection, transport):
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, MIB // 16)
        connection_made(connection, transport)

    monkeypatch.setattr(ClientConnection, "connection_made", with_small_buffer)
    node = Node(tmp_path, requests_per_s_per_key_max=1000)
    await node.start()
    yield node
    await node.cluster.stop()


@pytest.mark.parametrize("target", ["/bbb/k", "/v1/files/bbb/k", "/v1/files/aaa/k"], ids=["s3", "grant", "policy"])
async def test_it_breaks_off_only_if_its_key_is_revoked(node, monkeypatch, target):
    monkeypatch.setattr("dynafs.http.access.permit.RECHECK_S", 0)
    monkeypatch.setattr(feeder, "SLOW_S", 0)
    await node.send(request("PUT", target, body=bytes(MIB)))
    loop = asyncio.get_running_loop()
    port = node.cluster.http_ports["n1"] if target.startswith("/v1/") else node.port
    for is_revoked in (False, True):
        node.traced.clear()
        with socket.socket() as client:
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, MIB // 16)
            client.setblocking(False)
            await loop.sock_connect(client, ("127.0.0.1", port))
            await loop.sock_sendall(client, head_of(request("GET", target)))
            assert await loop.sock_recv(client, 12) == b"HTTP/1.1 200"
            if is_revoked:
                await node.services.access_keys.revoke("tester")
            received_bytes = 0
            with suppress(ConnectionError):
                while received_bytes < MIB and (data := await loop.sock_recv(client, MIB)):
                    received_bytes += data.count(0)
            assert (received_bytes < MIB) == is_revoked
            await until(lambda: node.traced)
        (traced,) = node.traced
        assert ("revoked" in traced.denied_by) == is_revoked
