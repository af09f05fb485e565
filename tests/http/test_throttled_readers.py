"""A client that reads slowly on a fast link is judged by what it reads, not by when the kernel takes more."""

import asyncio
import socket
import ssl
import time
from http.client import HTTPResponse

from dynafs.client import DynafsClient
from dynafs.launch.dev_certificate import prepare_certificate
from tests.support.s3.servers import SINGLE
from tests.support.waiting import WAIT_S_MAX

SIZE_BYTES = 8 << 20
WINDOW_S = 2.0


def read_slowly(port, authority):
    """Read about 80 KiB/s for longer than the window, then the rest. Return the size of the body."""
    connection = socket.socket()
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
    connection.settimeout(WAIT_S_MAX)
    connection.connect(("127.0.0.1", port))
    if authority:
        connection = ssl.create_default_context(cafile=authority).wrap_socket(connection, server_hostname="localhost")
    with connection, HTTPResponse(connection) as response:
        connection.sendall(b"GET /v1/files/d/large HTTP/1.1\r\nHost: localhost\r\n\r\n")
        response.begin()
        size_bytes, until_s = 0, time.monotonic() + WINDOW_S + 1.5
        while time.monotonic() < until_s:
            size_bytes += len(response.read(4096))
            time.sleep(0.05)
        return size_bytes + len(response.read())


async def test_reader_above_the_least_rate_gets_everything(make_cluster, tmp_path):
    files = prepare_certificate(tmp_path)
    tls = {"tls_certificate": str(files.certificate), "tls_key": str(files.key)}
    pace = {"body_rate_bytes_per_s_min": 1000, "body_rate_window_s": WINDOW_S}
    readers = []
    for http, scheme, authority in (pace, "http", None), (pace | tls, "https", files.authority):
        cluster = make_cluster(**SINGLE, http=http)
        await cluster.launch("n1")
        port = cluster.http_ports["n1"]
        async with DynafsClient(f"{scheme}://localhost:{port}", ca=str(authority or ""), is_ring_aware=False) as client:
            await client.put("d", "large", bytes(SIZE_BYTES))
        readers.append(asyncio.to_thread(read_slowly, port, authority))
    sizes = await asyncio.gather(*readers, return_exceptions=True)
    assert sizes == [SIZE_BYTES, SIZE_BYTES]
