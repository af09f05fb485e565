"""How many pages of listings a node builds at a time.

Problem: a page takes megabytes while it waits for disks, peers and turns, and clients can ask for thousands at once.

Rule: a request holds a slot from before its first row is read until its response is rendered, and never while it waits
for its client. A client gets a further slot only if it holds fewer than are free. So a lone client can have half of
them, and a newcomer finds one free unless dozens of clients are listing. Listings that have to wait are a crowd,
and take their turns apart from the other requests of their client.
"""

import asyncio
from collections import Counter, deque
from collections.abc import AsyncIterator, Hashable
from contextlib import asynccontextmanager

from dynafs.cluster.admission.tickets import count_apart
from dynafs.errors import Overloaded
from dynafs.local.threads.pool import OWNER

SLOTS = 64


class ListingSlots:
    """The slots of one node."""

    def __init__(self, connections_max: int) -> None:
        self._connections_max = connections_max
        self._free = SLOTS
        self._held: Counter[Hashable] = Counter()
        #: {client: its waiting requests}; the client that was served last is at the end
        self._queues: dict[Hashable, deque[asyncio.Future[None]]] = {}

    @asynccontextmanager
    async def hold(self) -> AsyncIterator[None]:
        """Hold a slot for the current request, which must not have one already. Raises Overloaded."""
        client = OWNER.get()
        # Only requests whose connections were dropped can exceed the limit on connections.
        if client in self._queues and sum(map(len, self._queues.values())) >= self._connections_max:
            raise Overloaded("too many listings of this client are waiting; send fewer at a time")
        granted = asyncio.get_running_loop().create_future()
        self._queues.setdefault(client, deque()).append(granted)
        self._grant()
        try:
            if not granted.done():
                count_apart("listings")
            await granted
            yield
        finally:
            granted.cancel()
            if not granted.cancelled():
                self._release(client)

    def _release(self, client: Hashable) -> None:
        self._free += 1
        self._held[client] -= 1
        if not self._held[client]:
            del self._held[client]
        self._grant()

    def _grant(self) -> None:
        while self._free:
            for client in self._queues:
                if self._held[client] < self._free:
                    break
            else:
                return
            queue = self._queues.pop(client)
            granted = queue.popleft()
            if queue:
                self._queues[client] = queue
            if not granted.cancelled():
                granted.set_result(None)
                self._free -= 1
                self._held[client] += 1
