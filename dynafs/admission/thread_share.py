"""The share of large transfers, whose bytes are moved by threads.

Problem: such a thread needs the GIL after every system call and TLS record. Beside an event loop that never pauses, it
waits for that far longer than it works.

Rule: while sockets are lent to threads, queued requests pause in proportion to the time that they have taken. The
pauses are limited by the processor time that the threads really use, so a transfer over a slow link costs few.
"""

import time

from dynafs.threads.sockets import is_lending

#: Requests run for this long between two pauses. The event loop's timers count whole milliseconds.
RUN_S, PAUSE_S_MIN, PAUSE_S_MAX = 0.0015, 0.001, 0.02
#: Seconds of pause for each second of the requests' own steps, which are about two thirds of what they cost.
PAUSE_FACTOR = 1.5
#: Seconds of pause that the threads earn with each processor second. Above 1, so that starved ones can catch up.
EARNING_FACTOR = 2.0


class ThreadShare:
    """Decides when the `scheduler` leaves the event loop idle."""

    def __init__(self) -> None:
        self._run_s = self._earned_s = self._threads_s = 0.0

    def pause_s(self, spent_s: float) -> float:
        """Return how long to pause now. spent_s: by requests, since the last call."""
        if not is_lending():
            return 0.0
        self._run_s += spent_s
        if self._run_s < RUN_S:
            return 0.0
        before_s, self._threads_s = self._threads_s, time.process_time() - time.thread_time()
        self._earned_s = min(self._earned_s + EARNING_FACTOR * (self._threads_s - before_s), PAUSE_S_MAX)
        pause_s, self._run_s = min(PAUSE_FACTOR * self._run_s, self._earned_s), 0.0
        if pause_s < PAUSE_S_MIN:
            return 0.0
        self._earned_s -= pause_s
        return pause_s
