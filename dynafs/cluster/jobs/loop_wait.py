"""The wait for the event loop: the part of a request's latency that passes before its handler can read a clock."""

import asyncio
import math
from collections import deque
from collections.abc import Callable

#: Interval of the timer.
PROBE_INTERVAL_S = 0.02
#: The number of its delays that are kept.
PROBES = 50
#: Timers are late by up to this much on an idle loop.
TIMER_RESOLUTION_S = 0.001
#: The timer ends when nobody has asked for this long.
LINGER_S = 1.0


class LoopWait:
    """Measures how late a timer fires. The timer runs only while someone asks for the result."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._loop = asyncio.get_running_loop()
        self._waits_s: deque[float] = deque(maxlen=PROBES)
        self._asked_s = -math.inf
        self._is_probing = False

    def percentile_s(self) -> float:
        """Return the 90th percentile of the recent waits, 0 before the first."""
        self._asked_s = self._monotonic_s()
        if not self._is_probing:
            self._is_probing = True
            self._loop.call_later(PROBE_INTERVAL_S, self._probe, self._asked_s + PROBE_INTERVAL_S)
        ordered = sorted(self._waits_s)
        return ordered[int(0.9 * (len(ordered) - 1))] if ordered else 0.0

    def _probe(self, due_s: float) -> None:
        now_s = self._monotonic_s()
        if due_s > self._asked_s + LINGER_S:
            self._is_probing = False
            self._waits_s.clear()
            return
        # Requests would have arrived throughout a long wait, so the probes that it has displaced count too.
        for number in range(min(int(max(now_s - due_s, 0.0) / PROBE_INTERVAL_S), PROBES), -1, -1):
            self._waits_s.append(max(now_s - due_s - number * PROBE_INTERVAL_S - TIMER_RESOLUTION_S, 0.0))
        self._loop.call_later(PROBE_INTERVAL_S, self._probe, now_s + PROBE_INTERVAL_S)
