"""Accepts client connections with TLS.

Problem: asyncio's server passes a connection to its protocol after the handshake. Clients that never finish one would
hold file descriptors that no limit counts. Rule: a connection counts from the moment when it is accepted, and its
handshake has as much time as the headers of a request. A client that begins with plain HTTP is told to use HTTPS,
within the same limits.
"""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any

from dynafs.config.interfaces import socket_addresses
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.http.connections.connection import ClientConnection

BACKLOG_COUNT = 1024
#: Pause after the system refused a connection, for example because the process has too many open files.
ACCEPT_PAUSE_S = 0.1


class TlsListener:
    """Listens on the addresses of a node."""

    def __init__(
        self, connect: Callable[[], ClientConnection], certificate: ServerCertificate, handshake_timeout_s: float
    ) -> None:
        """connect: makes the protocol of a connection."""
        self._connect, self._certificate, self._timeout_s = connect, certificate, handshake_timeout_s
        self._sockets: list[socket.socket] = []
        self._tasks: set[asyncio.Task[None]] = set()

    async def listen(self, host: str, port: int) -> int:
        """Listen on a host's addresses; return the port. Raises OSError."""
        for family, address in await asyncio.to_thread(socket_addresses, host, port):
            opened = socket.create_server(address, family=family, backlog=BACKLOG_COUNT)
            opened.settimeout(0)
            self._sockets.append(opened)
            self._begin(self._accept(opened))
        return int(self._sockets[-1].getsockname()[1])

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _accept(self, opened: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                accepted, peer = await loop.sock_accept(opened)
            except OSError:
                await asyncio.sleep(ACCEPT_PAUSE_S)
                continue
            self.adopt(accepted, str(peer[0]))

    def adopt(self, accepted: socket.socket, address: str) -> None:
        """Take over an accepted connection. address: the client's host."""
        self._begin(self._encrypt(accepted, address))

    async def _encrypt(self, accepted: socket.socket, address: str) -> None:
        """Shake hands with a client; then its connection goes on by itself."""
        connection = self._connect()
        if not connection.begin_handshake(address, accepted.fileno(), asyncio.current_task()):
            accepted.close()
            return
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(self._timeout_s):
                if await _is_plain_http(accepted):
                    connection.refuse_plain_http()
                    await loop.connect_accepted_socket(lambda: connection, accepted)
                    return
                accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                await loop.connect_accepted_socket(
                    lambda: connection, accepted, ssl=self._certificate.context, ssl_handshake_timeout=self._timeout_s
                )
        except OSError:
            # The client sends neither TLS nor HTTP, refuses the certificate, takes too long or is gone.
            connection.end_handshake(is_failed=True)
        except asyncio.CancelledError:
            connection.end_handshake(is_failed=False)
            raise

    async def close(self) -> None:
        """Stop listening, and close connections that are not encrypted yet."""
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for opened in self._sockets:
            opened.close()


async def _is_plain_http(accepted: socket.socket) -> bool:
    """Wait for the client's first byte, and leave it unread. A method begins with a capital; no TLS record does.

    Closes the socket if it raises.
    """
    loop, readable = asyncio.get_running_loop(), asyncio.Event()
    try:
        while True:
            with suppress(BlockingIOError):
                return accepted.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT).isupper()
            readable.clear()
            loop.add_reader(accepted.fileno(), readable.set)
            try:
                await readable.wait()
            finally:
                loop.remove_reader(accepted.fileno())
    except BaseException:
        accepted.close()
        raise
