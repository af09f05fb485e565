"""The send window: how many bytes may be on their way before the receiver has confirmed them.

Problem: TCP fills every queue on the path. Behind a router with seconds of buffer, one upload would delay all other
requests and the pings beyond their deadlines.

Rule: each receipt shows a rate: what was in flight, over the time that it took. The window is what that rate delivers
in the target delay. So a round trip under load stays near the target, whatever the rate and the queue. A path whose
round trip never gets that long is left to TCP. The windows of several connections on one path add up to that of a
single one, because they see the same delay, and divide the constants between them.

Alternatives: a target on top of the shortest round trip (LEDBAT) would yield to all other traffic, and let each new
connection add its own queue.
"""

from collections.abc import Callable

#: An unknown path gets what a link of 5 Mbit/s carries in a sixth of a second.
WINDOW_BYTES_FIRST = 96 << 10
WINDOW_BYTES_MIN = 16 << 10
WINDOW_BYTES_MAX = 32 << 20
#: The most that one sample can promise: a shaper lets the first bytes pass at full speed.
GROWTH_MAX = 4
#: After this time without a sample, others may have taken the link.
STALE_S = 2.0


def alone() -> int:
    """Return the number of sharers of a window that has its path to itself."""
    return 1


class SendWindow:
    """A limit on bytes in flight that keeps their delay near a target."""

    __slots__ = ("_min_bytes", "_sampled_s", "_sharers", "_target_s", "size_bytes")

    def __init__(self, target_s: float, min_bytes: int = WINDOW_BYTES_MIN, sharers: Callable[[], int] = alone) -> None:
        """Create a window of the initial size.

        target_s: the target for the round-trip time under load.
        sharers: returns the number of windows that share the path, and must add up to a single one.
        """
        self._sharers = sharers
        self._target_s = target_s
        self._min_bytes = min_bytes
        self._sampled_s = 0.0
        self.size_bytes = self._first_bytes

    @property
    def min_bytes(self) -> int:
        """The least size."""
        return self._min_bytes // self._sharers()

    @property
    def _first_bytes(self) -> int:
        return max(WINDOW_BYTES_FIRST, self._min_bytes) // self._sharers()

    def add_sample(self, flight_bytes: int, sent_s: float, now_s: float) -> None:
        """Adapt the window after some bytes have arrived.

        flight_bytes: how much was in flight when those bytes were sent, including themselves.
        """
        took_s = now_s - sent_s
        self._sampled_s = now_s
        # The constant part evens out the windows of connections that share a link.
        fitting = int(flight_bytes * self._target_s / max(took_s, self._target_s / GROWTH_MAX)) + self.min_bytes
        self.size_bytes = min(fitting if took_s > self._target_s else max(fitting, self.size_bytes), WINDOW_BYTES_MAX)

    def restart_if_stale(self, now_s: float) -> None:
        """Start small again after a pause."""
        if now_s - self._sampled_s > STALE_S:
            self.size_bytes = min(self.size_bytes, self._first_bytes)
