"""Clients that open a connection and go no further."""

import asyncio
import socket
import ssl
from contextlib import suppress

from tests.support.tls_switch import TLS

MIB = 1 << 20


async def open_from(address: str, port: int, data: bytes, limit: int = MIB):
    """Connect from a loopback address, send bytes, and read nothing."""
    reader, writer = await asyncio.open_connection(
        "127.0.0.1", port, local_addr=(address, 0), limit=limit, ssl=TLS.context
    )
    # Otherwise the kernel may grow this buffer to 32 MiB, and receive a whole response that the client never reads.
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
    writer.write(data)
    await writer.drain()
    return reader, writer


def client_hello():
    outgoing = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="a").do_handshake()
    return outgoing.read()
