"""Listens for clients of one API, with or without TLS, and makes connections and requests of its kind."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from aiohttp import web

from dynafs.config import HttpSettings, split_address
from dynafs.http.connections.certificate import ServerCertificate
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.connection_events import ConnectionEvents
from dynafs.http.connections.connection_limits import ConnectionLimits
from dynafs.http.connections.tls_listener import TlsListener
from dynafs.http.request import ClientRequest
from dynafs.http.request_log import RequestLog
from dynafs.peers.accepting import stop_accepting

READ_BUFFER_SIZE_BYTES = 256 << 10
#: After an error the node reads the rest of a body for this long, so that the client gets the response and no reset.
LINGER_S = 5.0

Handler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]
RequestFactory = Callable[..., web.BaseRequest]
Connect = Callable[..., ClientConnection]


class _Server(web.Server):
    """aiohttp's server, with connections of our own class."""

    def __init__(self, handler: Handler, request_factory: RequestFactory, connect: Connect) -> None:
        """connect: makes a connection of a server and an event loop."""
        super().__init__(handler, request_factory=request_factory)
        self._connect = connect
        self._is_closed = False

    def __call__(self) -> ClientConnection:
        return self._connect(self, loop=asyncio.get_running_loop())

    def open(self) -> None:
        """Take connections from now on."""
        self._is_closed = False

    def connection_made(self, handler: Any, transport: asyncio.Transport) -> None:
        """Keep the connection, which ends with the server."""
        super().connection_made(handler, transport)
        if self._is_closed:
            # Accepted just before that.
            transport.abort()

    async def shutdown(self, timeout: float | None = None) -> None:  # noqa: ASYNC109  aiohttp's signature
        """End all connections."""
        self._is_closed = True
        await super().shutdown(timeout)


class Listener:
    """The ports of one API."""

    def __init__(
        self, handler: Handler, make_request: RequestFactory, connect: Connect, certificate: ServerCertificate | None,
        handshake_timeout_s: float, shutdown_s: float,
    ) -> None:  # fmt: skip
        """certificate: None without TLS. shutdown_s: for requests under way."""
        self._server = _Server(handler, make_request, connect)
        self._runner = web.ServerRunner(self._server, shutdown_timeout=shutdown_s)
        self._plain: list[asyncio.Server] = []
        self._tls = None if certificate is None else TlsListener(self._server, certificate, handshake_timeout_s)

    async def start(self) -> None:
        """Prepare to listen."""
        self._server.open()
        await self._runner.setup()

    async def listen(self, address: str, *, is_shared: bool = False) -> int:
        """Listen on HOST:PORT; return the port. is_shared: together with other nodes of this machine."""
        host, port = split_address(address)
        if self._tls is not None:
            return await self._tls.listen(host, port, is_shared=is_shared)
        loop = asyncio.get_running_loop()
        self._plain.append(await loop.create_server(self._server, host, port, backlog=1024, reuse_port=is_shared))
        return int(self._plain[-1].sockets[-1].getsockname()[1])

    async def close(self) -> None:
        """Stop listening, and give requests under way time to finish."""
        if self._tls is not None:
            await self._tls.close()
        while self._plain:
            await stop_accepting(self._plain.pop())
        await self._runner.cleanup()


def connecting(
    kind: Connect, settings: HttpSettings, requests: RequestLog, limits: ConnectionLimits, events: ConnectionEvents
) -> Connect:
    """Return what makes connections of a kind, within the node's limits."""
    return partial(
        kind, limits=limits, events=events, settings=settings, next_id=requests.next_id, access_log=None,
        auto_decompress=False, keepalive_timeout=settings.idle_timeout_s,
        max_line_size=settings.header_size_bytes_max,
        # The limits differ, so that the parser's error shows which of the two was exceeded.
        max_field_size=settings.header_size_bytes_max + 1,
        read_bufsize=READ_BUFFER_SIZE_BYTES, lingering_time=LINGER_S,
    )  # fmt: skip


def request_factory(kind: Callable[..., ClientRequest], requests: RequestLog) -> RequestFactory:
    """Return aiohttp's request factory for requests of a kind."""

    def make(message: Any, payload: Any, protocol: Any, writer: Any, task: "asyncio.Task[None]") -> ClientRequest:
        return kind(message, payload, protocol, writer, task, asyncio.get_running_loop(), requests.next_id())

    return make
