"""The window for inline files: their bytes travel in a commit, which has a fixed deadline.

On a slow link, a few dozen of them at once would all miss it. So they wait for room before their commit begins.
"""

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from dynafs.cluster.admission.delay import DELAY_S, on_delay
from dynafs.local.peers.send_window import SendWindow

#: Smaller files pass at once: it takes hundreds of them to fill a deadline.
COUNTED_SIZE_BYTES_MIN = (4 << 10) + 1
#: Two of the largest inline files.
WINDOW_BYTES_MIN = 128 << 10


class InlineWindow:
    """Limits the bytes in some running commits to what the links carry in the target time."""

    def __init__(self, target_s: float) -> None:
        self._window = SendWindow(target_s, WINDOW_BYTES_MIN)
        self._loop = asyncio.get_running_loop()
        self._flight_bytes = 0
        #: (size, resolved with the bytes in flight when it may begin)
        self._waiting: deque[tuple[int, asyncio.Future[int]]] = deque()

    @asynccontextmanager
    async def room_for(self, size_bytes: int) -> AsyncIterator[None]:
        """Wait for room, and hold it. The wait needs no timeout, since every commit ends."""
        entered: asyncio.Future[int] = self._loop.create_future()
        self._waiting.append((size_bytes, entered))
        self._window.restart_if_stale(self._loop.time())
        self._let_in()
        try:
            if not entered.done() and not (await asyncio.wait([entered], timeout=DELAY_S))[0]:
                on_delay.get()()
            flight_bytes = await entered
            began_s = self._loop.time()
            yield
            self._window.add_sample(flight_bytes, began_s, self._loop.time())
        finally:
            if not entered.cancel() and not entered.cancelled():
                self._flight_bytes -= size_bytes
            self._let_in()

    def _let_in(self) -> None:
        while self._waiting and self._flight_bytes < self._window.size_bytes:
            size_bytes, entered = self._waiting.popleft()
            if not entered.cancelled():
                self._flight_bytes += size_bytes
                entered.set_result(self._flight_bytes)
