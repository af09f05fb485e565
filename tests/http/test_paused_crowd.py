"""In a crowd, a paused client keeps little outside the budgets. `tools/dev bench shared` measures a thousand."""

import asyncio
import os
import socket
from contextlib import ExitStack

import pytest

from tests.support.encryption import ENCRYPTION, turn_encryption_on
from tests.support.file_requests import get, put
from tests.support.s3.servers import SINGLE
from tests.support.waiting import WAIT_S_MAX, until
from tools.bench.shared.crowd_turns import socket_bytes

KIB = 1 << 10
CROWD = 140


@pytest.fixture
async def cluster(make_cluster):
    cluster = make_cluster(**SINGLE, **ENCRYPTION, http={"header_timeout_s": 600.0})
    await cluster.start()
    return cluster


@pytest.fixture
def crowd(cluster):
    address = ("127.0.0.1", cluster.http_ports["n1"])
    with ExitStack() as stack:
        yield [stack.enter_context(socket.create_connection(address, WAIT_S_MAX)) for _ in range(CROWD)]


async def test_kernel_keeps_little_of_a_paused_download(cluster, crowd, session):
    assert await put(session, cluster.file_url("d/photo"), os.urandom(1024 * KIB)) == 201
    readers = crowd[:10]
    for client in readers:
        client.sendall(b"GET /v1/files/d/photo HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        assert await asyncio.to_thread(client.recv, 12) == b"HTTP/1.1 200"
    # This includes the clients' receive buffers.
    assert 128 * KIB < socket_bytes()[os.getpid()] / len(readers) < 640 * KIB


async def test_budget_covers_all_whole_blocks_of_a_paused_encrypted_upload(cluster, crowd, session):
    await turn_encryption_on(cluster, for_all=True)
    assert await put(session, cluster.file_url("d/first"), b"a") == 201
    body = os.urandom(251_000)
    head = b"PUT /v1/files/d/%d HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 251000\r\nExpect: 100-continue\r\n\r\n"
    for number, client in enumerate(crowd):
        client.sendall(head % number)
    for client in crowd:
        assert b" 100 " in await asyncio.to_thread(client.recv, KIB)
    await asyncio.to_thread(crowd[0].sendall, body[:250_000])
    await until(lambda: cluster.nodes["n1"].services.upload_buffers.held_bytes == 3 * 64 * KIB)
    crowd[0].sendall(body[250_000:])
    assert b" 201 " in await asyncio.to_thread(crowd[0].recv, KIB)
    assert await get(session, cluster.file_url("d/0")) == (200, body)
