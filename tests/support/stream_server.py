"""A TCP server on loopback that leaves no socket open.

asyncio's own server keeps its connections when it closes. Their warnings then fail whichever test collects the garbage.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager

from dynafs.local.peers.accepting import stop_accepting

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[object, object, None]]


class StreamServer:
    """Runs `serve` for each connection."""

    def __init__(self, serve: Serve) -> None:
        self._serve = serve
        self._tasks: list[asyncio.Task[None]] = []
        #: `close` ends these; `serve` may add the connections that it opens.
        self.writers: list[asyncio.StreamWriter] = []

    async def start(self) -> str:
        """Listen; return the address."""
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        return f"127.0.0.1:{self._server.sockets[0].getsockname()[1]}"

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.writers.append(writer)
        self._tasks.append(asyncio.create_task(self._serve(reader, writer)))

    async def close(self) -> None:
        """Stop listening and end all connections, also those that are still being set up."""
        if self._server.is_serving():
            await stop_accepting(self._server)
        # A connection reaches `_accept` one turn after it has got its transport.
        await asyncio.sleep(0)
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            # Unlike `gather`, this leaves their errors for asyncio to log.
            await asyncio.wait(self._tasks)
        for writer in self.writers:
            # A closing transport stays open until its buffer is empty.
            if not writer.is_closing() or writer.transport.get_write_buffer_size():
                writer.transport.abort()
        await asyncio.sleep(0)


@asynccontextmanager
async def listening(serve: Serve) -> AsyncIterator[str]:
    """Yield the address of a `StreamServer` that runs during the block."""
    server = StreamServer(serve)
    address = await server.start()
    try:
        yield address
    finally:
        await server.close()
