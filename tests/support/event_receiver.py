"""A webhook on loopback that keeps what it is sent."""

import json
from collections.abc import Awaitable, Callable
from typing import Any, Self

from aiohttp import web

from tests.support.ports import free_port


class EventReceiver:
    """bodies: those that it has accepted. requests: all of them. respond: replaces the acceptance."""

    def __init__(self) -> None:
        self._port = free_port()
        self.url = f"http://127.0.0.1:{self._port}/events"
        self.bodies: list[dict[str, Any]] = []
        self.requests: list[web.BaseRequest] = []
        self.respond: Callable[[], Awaitable[web.Response]] | None = None

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def start(self) -> None:
        """Listen, always at the same port."""
        server = web.Server(self._handle, access_log=None, handler_cancellation=True)
        self._runner = web.ServerRunner(server, shutdown_timeout=0.1)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", self._port).start()

    async def stop(self) -> None:
        """Close all connections, and refuse new ones."""
        await self._runner.cleanup()

    def records(self, bucket: str) -> list[dict[str, Any]]:
        """Return the accepted records of a bucket."""
        return [body["Records"][0] for body in self.bodies if body["Key"].startswith(f"{bucket}/")]

    async def _handle(self, request: web.BaseRequest) -> web.Response:
        body = await request.read()
        self.requests.append(request)
        if self.respond is not None:
            return await self.respond()
        self.bodies.append(json.loads(body))
        return web.Response(text="ok")
