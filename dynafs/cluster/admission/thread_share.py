"""The share of large transfers, whose bytes are moved by threads.

Problem: such a thread needs the GIL after every system call and TLS record. Beside an event loop that never pauses, it
waits for that far longer than it works.

Rule: while a thread has bytes to move, queued requests pause in proportion to the time that they have taken. A pause
ends early when no thread has any, so a transfer that waits for its link or for a disk costs the others little.

Alternatives: with a shorter switch interval instead of pauses, transfers took twice as long.
"""

from collections.abc import Callable

#: Requests run for this long between two pauses.
RUN_S = 0.001
#: Longest time for which they are held back.
PAUSE_S_MAX = 0.02
#: A pause is taken in steps. The event loop's timers count whole milliseconds.
STEP_S = 0.001
#: Seconds of pause for each second of the requests' own steps. Parsing, TLS and their jobs in threads double those.
PAUSE_FACTOR = 4.0


class ThreadShare:
    """Decides when the `scheduler` leaves the event loop idle.

    is_moving: returns whether a thread has bytes to move.
    """

    def __init__(self, is_moving: Callable[[], bool]) -> None:
        self.is_moving = is_moving
        self._run_s = self._owed_s = 0.0

    def pause_s(self, spent_s: float) -> float:
        """Return how long to pause now. The caller asks again after the pause.

        spent_s: the time that requests have taken since the last call.
        """
        if not self.is_moving():
            self._run_s = self._owed_s = 0.0
        elif self._owed_s < STEP_S:
            self._run_s += spent_s
            if self._run_s >= RUN_S:
                self._owed_s = min(PAUSE_FACTOR * self._run_s, PAUSE_S_MAX)
                self._run_s = 0.0
        if self._owed_s < STEP_S:
            return 0.0
        self._owed_s -= STEP_S
        return STEP_S
