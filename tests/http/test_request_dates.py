"""Requests are dated also where the kernel tells no times."""

import asyncio
import socket
import time

from dynafs.client import DynafsClient
from dynafs.http.connections import tcp_state
from tests.support.s3.servers import SINGLE


async def test_pause_dates_a_connection_if_the_kernel_has_no_times(make_cluster, monkeypatch):
    """gVisor fills in the state of a connection, and leaves its times at zero."""
    real = tcp_state.TcpState
    monkeypatch.setattr(tcp_state, "TcpState", lambda is_open, *_: real(is_open, 0, 0, 0, 0))
    cluster = make_cluster(**SINGLE)
    await cluster.launch("n1")
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("demo")

    async def status_after(pause_s):
        connection = socket.create_connection(("127.0.0.1", cluster.http_ports["n1"]))
        connection.sendall(b"POST /v1/jobs/census/resume HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n")
        connection.shutdown(socket.SHUT_WR)
        time.sleep(pause_s)
        reader, writer = await asyncio.open_connection(sock=connection)
        response = await reader.read()
        writer.close()
        return int(response.split()[1])

    assert await status_after(0) < 300
    assert await status_after(1) == 503
