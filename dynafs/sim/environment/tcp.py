"""A small TCP over simulated links, so that the real `peers` package can run in virtual time.

It has what matters there: slow start, a congestion window that grows until a queue overflows, retransmission with
backoff, delivery in order, and kernel buffers that hide from a process what its peer has taken.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

from dynafs.sim.environment.links import Links
from dynafs.sim.environment.loop import Life, current_life

#: About ten packets, which keeps the number of events down.
SEGMENT_SIZE_BYTES = 14 << 10
#: Of each of the kernel's two buffers.
BUFFER_SIZE_BYTES = 3 << 20
RETRANSMIT_S_MIN = 0.2
RETRANSMIT_S_MAX = 30.0
#: After a loss, as in CUBIC.
BACKOFF_SHARE = 0.7

Factory = Callable[[], asyncio.BufferedProtocol]


class Stream(asyncio.Transport):
    """One end of a connection. An empty segment ends it."""

    def __init__(self, links: Links, life: Life, peer: str, protocol: asyncio.BufferedProtocol) -> None:
        super().__init__({"sockname": (life.node, 1), "peername": (peer, 1)})
        self._links = links
        self.life = life
        self._peer = peer
        self._protocol = protocol
        self._loop = asyncio.get_running_loop()
        self.other: Stream = self
        self._unsent: deque[memoryview] = deque()
        #: bytes that the peer's process has not read, and those of them that are in the network
        self._buffered_bytes = self._flight_bytes = 0
        self._window_bytes = float(SEGMENT_SIZE_BYTES)
        self._threshold_bytes = float(BUFFER_SIZE_BYTES)
        self._round_trip_s = 2 * links.delay_s(life.node, peer)
        #: numbers of the next segment to send, of the first one since the last backoff, and of the next one to read
        self._next_sent = self._recovered = self._next_read = 0
        self._arrived: dict[int, memoryview] = {}
        self._high_bytes = 64 << 10
        self._is_paused = self._is_closing = self.is_gone = False
        self._is_reading = True
        life.on_end.append(self._on_exit)

    def write(self, data: Any) -> None:
        """Queue bytes."""
        view = memoryview(bytes(data))
        self._unsent += (view[start : start + SEGMENT_SIZE_BYTES] for start in range(0, len(view), SEGMENT_SIZE_BYTES))
        self._buffered_bytes += len(view)
        self._send()
        if not self._is_paused and self.get_write_buffer_size() > self._high_bytes:
            self._is_paused = True
            self._protocol.pause_writing()

    def writelines(self, list_of_data: Iterable[Any]) -> None:
        """Queue several buffers."""
        self.write(b"".join(list_of_data))

    def get_write_buffer_size(self) -> int:
        """Return the bytes that the kernel has not taken."""
        return max(self._buffered_bytes - 2 * BUFFER_SIZE_BYTES, 0)

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:  # noqa: ARG002
        """Set when the protocol is paused."""
        self._high_bytes = high or self._high_bytes

    def _send(self) -> None:
        links = self._links
        window_bytes = min(self._window_bytes, links.of(self.life.node).window_bytes, links.of(self._peer).window_bytes)
        while self._unsent and self._flight_bytes < window_bytes and self.other.has_room:
            segment = self._unsent.popleft()
            self._flight_bytes += len(segment)
            self._transmit(self._next_sent, segment, 0)
            self._next_sent += 1

    def _transmit(self, number: int, segment: memoryview, losses: int) -> None:
        if not self.is_gone and self.life.is_alive:
            on_end = partial(self._on_end, number, segment, losses, self._loop.time())
            self._links.send(self.life.node, self._peer, len(segment), on_end)

    def _on_end(self, number: int, segment: memoryview, losses: int, sent_s: float, has_arrived: bool) -> None:  # noqa: FBT001
        back_s = self._links.delay_s(self._peer, self.life.node)
        if has_arrived and self.other.is_gone:
            self._later(back_s, self.end, ConnectionResetError("reset by the peer"))
        elif has_arrived:
            self.other.receive(number, segment)
            self._later(back_s, self._on_ack, len(segment), sent_s)
        else:
            if number >= self._recovered:
                self._window_bytes = self._threshold_bytes = max(BACKOFF_SHARE * self._window_bytes, SEGMENT_SIZE_BYTES)
                self._recovered = self._next_sent
            wait_s = self._round_trip_s + (RETRANSMIT_S_MIN if losses or self._next_sent == number + 1 else 0.0)
            self._later(min(wait_s * 2**losses, RETRANSMIT_S_MAX), self._transmit, number, segment, min(losses + 1, 9))

    def _on_ack(self, size_bytes: int, sent_s: float) -> None:
        self._round_trip_s += (self._loop.time() - sent_s - self._round_trip_s) / 8
        if 2 * self._flight_bytes >= self._window_bytes:
            is_slow_start = self._window_bytes < self._threshold_bytes
            self._window_bytes += size_bytes * (1 if is_slow_start else SEGMENT_SIZE_BYTES / self._window_bytes)
        self._flight_bytes -= size_bytes
        self._send()

    @property
    def has_room(self) -> bool:
        """Whether the kernel takes more segments for the process."""
        return len(self._arrived) * SEGMENT_SIZE_BYTES < BUFFER_SIZE_BYTES

    def receive(self, number: int, segment: memoryview) -> None:
        """Take a segment from the network."""
        self._arrived[number] = segment
        self._loop.call_soon(self._read, context=self.life.context)

    def _read(self) -> None:
        while (
            self._is_reading and not self.is_gone and (segment := self._arrived.pop(self._next_read, None)) is not None
        ):
            self._next_read += 1
            self._later(0.0, self.other.note_read, len(segment))
            if not segment:
                self.end(None)
            while segment and not self._is_closing:
                room = memoryview(self._protocol.get_buffer(-1))
                taken = min(len(room), len(segment))
                room[:taken] = segment[:taken]
                segment = segment[taken:]
                self._protocol.buffer_updated(taken)

    def note_read(self, size_bytes: int) -> None:
        """Free the buffers of bytes that the peer's process has read."""
        self._buffered_bytes -= size_bytes
        self._send()
        if self._is_paused and not self.get_write_buffer_size() and not self._is_closing:
            self._is_paused = False
            self._loop.call_soon(self._protocol.resume_writing, context=self.life.context)

    def pause_reading(self) -> None:
        """Leave what arrives in the kernel."""
        self._is_reading = False

    def resume_reading(self) -> None:
        """Pass it on again."""
        self._is_reading = True
        self._loop.call_soon(self._read, context=self.life.context)

    def is_closing(self) -> bool:
        """Return whether nothing more may be written."""
        return self._is_closing

    def close(self) -> None:
        """End the connection after all that is queued."""
        if not self._is_closing:
            self._unsent.append(memoryview(b""))
            self._send()
            self._lose(None)

    def abort(self) -> None:
        """End the connection at once, with a reset that may get lost."""
        if not self.is_gone:
            self.end(None)
            self._links.send(self.life.node, self._peer, 0, self._on_reset_end)

    def _on_reset_end(self, has_arrived: bool) -> None:  # noqa: FBT001
        if has_arrived:
            self.other.end(ConnectionResetError("reset by the peer"))

    def _on_exit(self) -> None:
        # A moment later it is known whether the host has lost power.
        self._later(0.0, lambda: self.end(None) if self._links.network.is_dark(self.life.node) else self.abort())

    def end(self, error: Exception | None) -> None:
        """Forget the connection."""
        self.is_gone = True
        self._unsent.clear()
        self._arrived.clear()
        self._lose(error)

    def _lose(self, error: Exception | None) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._loop.call_soon(self._protocol.connection_lost, error, context=self.life.context)

    def _later(self, wait_s: float, callback: Callable[..., None], *arguments: object) -> None:
        self._loop.call_later(wait_s, callback, *arguments, context=self._links.context)


class Server:
    """A listening socket, with as much of asyncio's Server as `peers` uses."""

    def __init__(self, life: Life, factory: Factory) -> None:
        self.life = life
        self.factory = factory
        self.is_open = True
        self.sockets = [self]

    def getsockname(self) -> tuple[str, int]:
        """Return the address."""
        return self.life.node, 1

    def get_loop(self) -> asyncio.AbstractEventLoop:
        """Return the event loop."""
        return asyncio.get_running_loop()

    def close(self) -> None:
        """Accept no more connections."""
        self.is_open = False


class Sockets:
    """Opens connections between the nodes of one world. A node's name is its address."""

    def __init__(self, links: Links) -> None:
        self._links = links
        self._loop = asyncio.get_running_loop()
        self._servers: dict[str, Server] = {}

    def listen(self, factory: Factory) -> Server:
        """Accept connections for the current life."""
        life = current_life.get()
        assert life is not None
        server = self._servers[life.node] = Server(life, factory)
        life.on_end.append(server.close)
        return server

    async def connect(self, factory: Factory, host: str) -> tuple[Stream, asyncio.BufferedProtocol]:
        """Connect the current life to a node. Raises ConnectionRefusedError."""
        life = current_life.get()
        assert life is not None
        while not (await self._passes(life.node, host) and await self._passes(host, life.node)):  # noqa: ASYNC110
            await asyncio.sleep(1.0)
        if (server := self._servers.get(host)) is None or not server.is_open:
            raise ConnectionRefusedError(f"{host} refuses the connection")
        protocol = factory()
        accepted = server.life.context.copy().run(server.factory)
        here = Stream(self._links, life, host, protocol)
        there = Stream(self._links, server.life, life.node, accepted)
        here.other = there
        there.other = here
        self._loop.call_soon(accepted.connection_made, there, context=server.life.context)
        protocol.connection_made(here)
        return here, protocol

    async def _passes(self, source: str, target: str) -> bool:
        ended: asyncio.Future[bool] = self._loop.create_future()
        self._links.send(source, target, 0, ended.set_result)
        return await asyncio.shield(ended)
