"""Closes a listening socket without leaking the connections that it has just accepted."""

import asyncio


async def stop_accepting(server: asyncio.Server) -> None:
    """Stop listening. Each connection that was accepted still reaches its protocol, which can end it."""
    loop = server.get_loop()
    if isinstance(loop, asyncio.SelectorEventLoop):
        # Unlike uvloop, asyncio creates the transport one turn after accept(). If the server is closed by then, that
        # fails and leaves the socket open.
        for listening in server.sockets:
            loop.remove_reader(listening.fileno())
        await asyncio.sleep(0)
    server.close()
