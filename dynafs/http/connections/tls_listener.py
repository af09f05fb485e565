"""Accepts client connections with TLS.

Problem: asyncio's server passes a connection to its protocol after the handshake. Clients that never finish one would
hold file descriptors that no limit counts. Rule: a connection counts from the moment when it is accepted, and its
handshake has as much time as the headers of a request.
"""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from typing import Any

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
        found = await asyncio.get_running_loop().getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
        for family, address in dict.fromkeys((one[0], one[4]) for one in found):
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
        try:
            accepted.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: connection, accepted, ssl=self._certificate.context, ssl_handshake_timeout=self._timeout_s
            )
        except OSError:
            # The client sends something else than TLS, refuses the certificate, takes too long or is gone.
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
