"""Clocks with the errors of real clocks: offset, drift and jumps."""

import random
from collections.abc import Callable

#: The wall time at virtual time 0, before offsets.
EPOCH_MS = 1_750_000_000_000


class SimClock:
    """The Clock port of one node. Its wall clock may be off, drift and jump. Random bytes come from the seed."""

    def __init__(self, now_s: Callable[[], float], rng: random.Random) -> None:
        self._now_s = now_s
        self._rng = rng
        #: how far the wall clock is ahead
        self.offset_ms = 0
        #: time that went by while the machine slept
        self.slept_ms = 0
        #: relative error of its rate: 0.001 gains one second in a thousand
        self.drift = 0.0

    def wall_ms(self) -> int:
        """Milliseconds since 1970, by this node's clock."""
        return EPOCH_MS + self.slept_ms + self.offset_ms + int(self._now_s() * (1 + self.drift) * 1000)

    def monotonic_s(self) -> float:
        """Seconds that only move forward."""
        return self._now_s()

    def uptime_s(self) -> float:
        """Monotonic seconds, and those that the machine slept."""
        return self._now_s() + self.slept_ms / 1000

    def processor_s(self) -> float:
        """Always 0: simulated work takes no time."""
        return 0.0

    def random_bytes(self, size_bytes: int) -> bytes:
        """Bytes drawn from the seed."""
        return self._rng.randbytes(size_bytes)
