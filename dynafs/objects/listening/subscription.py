"""What every kind of listener has: it waits for news, until its node ends it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from dynafs.errors import Overloaded

TOO_SLOW = "the listener has fallen too far behind, and missed events"
STOPPING = "this node is stopping"


class Subscription:
    """One client's side of the polls."""

    def __init__(self) -> None:
        self._arrival = asyncio.Event()
        self._end_reason = ""
        #: lets a server interrupt a write that the client does not read
        self.on_end: Callable[[], None] | None = None

    def end(self, reason: str) -> None:
        """Make every wait fail."""
        if not self._end_reason and self.on_end is not None:
            self.on_end()
        self._end_reason = reason
        self._arrival.set()

    async def _wait(self, timeout_s: float, *, has_news: bool) -> None:
        """Wait for news, or for a timeout. Raises Overloaded when none will come."""
        if not (has_news or self._end_reason):
            self._arrival.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._arrival.wait()
        if self._end_reason:
            raise Overloaded(self._end_reason, is_clients_fault=self._end_reason == TOO_SLOW)
