"""Turns: how long background work may keep the event loop from requests."""

import asyncio

from dynafs.local.ports import Clock

#: Processor time after which work yields. A request waits for one turn at each of its hops.
TURN_S = 0.001


class Turn:
    """Makes a long loop yield. It goes by processor time, so waits do not count, and a simulation never yields."""

    def __init__(self, clock: Clock) -> None:
        self._processor_s = clock.processor_s
        self._ends_s = self._processor_s() + TURN_S

    @property
    def is_over(self) -> bool:
        """Whether it is time to yield."""
        return self._processor_s() >= self._ends_s

    def begin(self) -> None:
        """Start the next turn, after a wait."""
        self._ends_s = self._processor_s() + TURN_S

    async def give_way(self) -> None:
        """Yield if the turn is over. Cheap enough to call for each record."""
        if self.is_over:
            await asyncio.sleep(0)
            self.begin()
