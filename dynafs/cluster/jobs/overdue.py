"""Whether a job is so far overdue that an operator should know.

Rule: it is if its last pass is older than a limit. Without a known pass, the age counts from the first start with a
logbook. After a long shutdown, or a jump of the clock, a job that was within its limit before gets time to catch up.
One that was not gets none, so a node that runs briefly once a week is found out too.
"""

from dynafs.cluster.jobs.logbook import Entry, Logbook
from dynafs.config.sections import DAY_S
from dynafs.core.causality.clock import EARLIEST_MS
from dynafs.local.ports import Clock

#: The usual limit, in intervals.
INTERVALS = 3
#: The usual limit is at least a long weekend.
USUAL_S_MIN = 3 * DAY_S
#: No promise is taken to be shorter.
LIMIT_S_MIN = 60.0
#: A longer shutdown is an excuse.
SHUTDOWN_S = 2 * DAY_S
#: How long the excuse lasts. Both times are less if the limit is short.
EXCUSED_S = 3 * DAY_S


def usual_limit_s(interval_s: float) -> float:
    """Return the limit of a job that promises nothing but its interval."""
    return max(INTERVALS * interval_s, USUAL_S_MIN)


class OverdueWatch:
    """Looks at the entry of one job whenever it is asked."""

    def __init__(self, entry: Entry, limit_s: float, clock: Clock, logbook: Logbook) -> None:
        self._entry = entry
        self._clock = clock
        self._limit_ms = 1000 * max(limit_s, LIMIT_S_MIN)
        self._excused_ms = round(min(1000 * EXCUSED_S, self._limit_ms))
        #: the wall clock minus the monotonic one at the last look, as if the node had never been off
        self._offset_ms = (logbook.written_ms or entry.finished_ms or clock.wall_ms()) - 1000 * clock.monotonic_s()

    def overdue_s(self) -> int | None:
        """Return the time without a complete pass if that is far too long, else None."""
        entry = self._entry
        now_ms = self._clock.wall_ms()
        if now_ms < EARLIEST_MS:
            return None  # a machine without a battery has yet to learn the time
        # Dates of a clock that was ahead would silence the warning until they are reached.
        entry.since_ms = min(entry.since_ms, now_ms)
        entry.excused_until_ms = min(entry.excused_until_ms, now_ms + self._excused_ms)
        if entry.finished_ms > now_ms + 1000 * LIMIT_S_MIN:
            entry.since_ms = now_ms
            entry.finished_ms = 0
            entry.is_age_unknown = True
        age_ms = now_ms - (entry.finished_ms or entry.since_ms)
        gap_ms = self._gap_ms(now_ms)
        if gap_ms > min(1000 * SHUTDOWN_S, self._limit_ms / 2) and age_ms - gap_ms <= self._limit_ms:
            entry.excused_until_ms = now_ms + self._excused_ms
        return age_ms // 1000 if age_ms > self._limit_ms and now_ms >= entry.excused_until_ms else None

    def _gap_ms(self, now_ms: int) -> float:
        """Return the time since the last look in which the node has not run."""
        before_ms = self._offset_ms
        self._offset_ms = now_ms - 1000 * self._clock.monotonic_s()
        return self._offset_ms - before_ms
