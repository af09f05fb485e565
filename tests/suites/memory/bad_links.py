"""Links between nodes that fail in the middle of a body.

Unlike `tests.support.proxy`, they hold only small pieces, which cannot be taken for buffers that a node has leaked.
"""

import asyncio
import socket
from contextlib import suppress

from tests.suites.memory.buffers import SMALL_BYTES

#: Less than a chunk or a fragment.
INTACT_BYTES = 150_000
#: A larger piece is part of a body.
MESSAGE_BYTES_MAX = 4096


class BadLinks:
    """Forwards connections to ports on loopback. `fault` strikes after every INTACT_BYTES in one direction:

    "cut" ends the connection, as the death of a peer does; "flip" changes a byte; "silence" passes nothing more.
    """

    def __init__(self):
        self.fault, self.fault_count = "", 0
        self._listeners, self._relays = [], []

    def to(self, port):
        """Return the address of a new link to a port."""
        listener = socket.create_server(("127.0.0.1", 0))
        listener.setblocking(False)
        self._listeners.append(listener)
        asyncio.get_running_loop().add_reader(listener, self._accept, listener, port)
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def _accept(self, listener, port):
        caller, _ = listener.accept()
        caller.setblocking(False)
        self._relays.append(asyncio.create_task(self._relay(caller, port)))
        # A task that is cancelled before its start closes nothing.
        self._relays[-1].add_done_callback(lambda _: caller.close())

    async def _relay(self, caller, port):
        with socket.socket() as target, suppress(OSError):
            target.setblocking(False)
            await asyncio.get_running_loop().sock_connect(target, ("127.0.0.1", port))
            for one in (caller, target):
                one.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            pumps = [asyncio.create_task(self._pump(*ends)) for ends in ((caller, target), (target, caller))]
            try:
                await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
            finally:
                await _end(pumps)

    async def _pump(self, source, sink):
        loop, passed_bytes = asyncio.get_running_loop(), 0
        while piece := await loop.sock_recv(source, SMALL_BYTES // 2):
            passed_bytes += len(piece) if self.fault else 0
            if passed_bytes > INTACT_BYTES and len(piece) > MESSAGE_BYTES_MAX:
                self.fault_count, passed_bytes = self.fault_count + 1, 0
                if self.fault == "cut":
                    return
                if self.fault == "silence":
                    await asyncio.Event().wait()
                piece = bytearray(piece)
                piece[len(piece) // 2] ^= 1
            await loop.sock_sendall(sink, piece)

    async def cut(self):
        """End all connections. Nodes may connect again."""
        relays, self._relays = self._relays, []
        await _end(relays)

    async def close(self):
        for listener in self._listeners:
            asyncio.get_running_loop().remove_reader(listener)
            listener.close()
        await self.cut()


async def _end(tasks):
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
