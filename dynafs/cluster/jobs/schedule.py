"""Schedules that survive restarts.

Problem: a timer starts anew with the process. A node that is switched off at night would never begin a weekly job, and
never finish a long one.

Rule: a job keeps the end of its last pass and its position in the `logbook`. After a start it waits for what is left of
its interval by the wall clock, and runs soon if nothing is left or a pass is unfinished. A wrong clock can only bring a
run forward: a date in the future counts as long ago, and the timer of a running node stays monotonic.

The end of a pass is written at once only if the disk is at work anyway. Otherwise it goes with the next write of any
job, or with the stop, so that idle disks sleep. A crash then repeats one short run.

Alternatives: to add up running time needs regular writes, and disks decay by the calendar.

Tested in virtual time, by the simulated quarter (`sim.quarter`), and with real nodes in `tests/cluster/jobs`.
"""

import math
from collections.abc import Callable
from typing import NamedTuple

from dynafs.cluster.jobs.logbook import Logbook
from dynafs.cluster.jobs.overdue import OverdueWatch, usual_limit_s
from dynafs.local.ports import Clock

#: A job with a shorter interval runs soon after each start in any case.
LONG_INTERVAL_S = 1800.0
#: Delay of a run that is due at a start, in which peers connect: this share of the interval, up to the maximum.
SOON_SHARE = 0.1
SOON_S_MAX = 30.0
#: A crash repeats at most this much of a pass. Storing the position takes a sync.
POSITION_INTERVAL_S = 10.0


def jitter(clock: Clock) -> float:
    """Return a random factor from 0.5 to 1.5."""
    return 0.5 + clock.random_bytes(1)[0] / 255


class Timing(NamedTuple):
    """When a job should run.

    interval_s: the time between runs, or None to run only on request.
    is_routine: whether the job is routine work, which catches up even if its interval is short.
    promised_s: the time within which users expect a pass, if that does not follow from the interval.
    """

    interval_s: float | None
    is_routine: bool = False
    is_jittered: bool = True
    promised_s: float | None = None


class Schedule:
    """When one job runs next, and where it continues."""

    def __init__(self, name: str, timing: Timing, clock: Clock, logbook: Logbook) -> None:
        self._name = name
        self._timing = timing
        self._clock = clock
        self._logbook = logbook
        self._interval_s = timing.interval_s or math.inf
        self._is_long = LONG_INTERVAL_S <= self._interval_s < math.inf
        self._catches_up = self._is_long or (timing.is_routine and self.is_periodic)
        entry = self.entry = logbook.entry(name)
        self._is_new = not (entry.since_ms or entry.finished_ms)
        entry.since_ms = entry.since_ms or clock.wall_ms()
        # The settings may have changed.
        entry.rest_s = min(entry.rest_s, timing.promised_s or math.inf)
        limit_s = timing.promised_s or usual_limit_s(self._interval_s)
        self.watch = OverdueWatch(entry, limit_s if self._catches_up else math.inf, clock, logbook)
        self.is_aligned: Callable[[], bool] = lambda: False
        #: whether a pass was due at the start, and has not ended since
        self.is_catching_up = self._catches_up and self._left_s() <= 0
        self._soon_s = min(SOON_SHARE * self._interval_s, SOON_S_MAX)
        self._retry_s = self._soon_s
        #: wall-clock time of the next run
        self._due_ms = math.inf
        self._is_in_pass = False
        #: the monotonic time at which the position was last stored
        self._stored_s = clock.monotonic_s()
        #: the uptime at which the pass began
        self._began_s = clock.uptime_s()
        #: how long the current pass had been due when it began
        self.delay_s = 0.0

    @property
    def is_periodic(self) -> bool:
        """Whether the job runs without a request."""
        return self._timing.interval_s is not None

    def _age_s(self) -> float:
        """Return the time since the last pass, infinity if it is unknown."""
        age_s = (self._clock.wall_ms() - (self.entry.finished_ms or self.entry.since_ms)) / 1000
        return math.inf if age_s < 0 or self.entry.is_age_unknown else age_s

    def _left_s(self) -> float:
        return 0.0 if self.entry.position else max(self._interval_s, self.entry.rest_s) - self._age_s()

    def first_pause_s(self) -> float:
        """Return the time from the start of the node to the first run."""
        pause_s = self._usual_pause_s()
        if self.is_catching_up:
            pause_s *= self._soon_s / self._interval_s
        elif self._catches_up and not self._is_new:
            pause_s = max(min(pause_s, self._left_s()), self.entry.rest_s - self._age_s(), self._soon_s)
        return self._planned(pause_s)

    def next_pause_s(self) -> float:
        """Return the time from the end of a run to the next one."""
        pause_s = self._usual_pause_s()
        if not self._is_in_pass:
            pause_s = max(pause_s, self.entry.rest_s)
        elif self._is_long or self.is_catching_up:
            # It has failed, perhaps for want of peers that start later. The node may be off again within an interval.
            pause_s = self._retry_s = min(2 * self._retry_s, pause_s)
        return self._planned(pause_s)

    def _usual_pause_s(self) -> float:
        interval_s = self._interval_s
        if not (self.is_periodic and self._timing.is_jittered):
            return interval_s
        pause_s = interval_s * jitter(self._clock)
        if self.is_aligned():
            return 1.5 * interval_s - (self._clock.wall_ms() / 1000 + interval_s / 2) % interval_s
        return pause_s

    def _planned(self, pause_s: float) -> float:
        self._due_ms = self._clock.wall_ms() + 1000 * pause_s
        return pause_s

    def has_overslept(self) -> bool:
        """Return whether the date of the next run has passed. Timers stand still while a machine is suspended."""
        return self._clock.wall_ms() >= self._due_ms

    @property
    def pass_s(self) -> float:
        """The time since the current pass began, including that in which the node was off."""
        return self._clock.uptime_s() - self._began_s

    def begin_run(self) -> None:
        """Begin a pass, or continue the unfinished one."""
        entry = self.entry
        now_ms = self._clock.wall_ms()
        # A pass without a position starts over, but stays as late as it was: else it might never fit into the uptime.
        is_resumed = bool(entry.position) or self.is_catching_up
        if not (is_resumed and 0 < entry.began_ms <= now_ms):
            entry.began_ms = now_ms
        self._is_in_pass = True
        self._stored_s = self._clock.monotonic_s()
        self._began_s = self._clock.uptime_s() - (now_ms - entry.began_ms) / 1000
        waited_s = (entry.began_ms - (entry.finished_ms or entry.since_ms)) / 1000
        self.delay_s = max(waited_s - max(1.5 * self._interval_s, entry.rest_s), 0.0)

    async def save_position(self, position: bytes) -> None:
        """Note how far the pass is, and store that from time to time."""
        self.entry.position = position
        self.entry.advanced_ms = self._clock.wall_ms()
        if self._clock.monotonic_s() - self._stored_s >= POSITION_INTERVAL_S:
            await self._logbook.write()
            self._stored_s = self._clock.monotonic_s()

    async def end_pass(self, rest_s: float, *, is_requested: bool = False, is_disk_awake: bool = False) -> None:
        """Record that the pass is complete, unless that has been done already.

        rest_s: the minimum time until the next pass.
        """
        if not self._is_in_pass:
            return
        entry = self.entry
        entry.finished_ms = self._clock.wall_ms()
        entry.rest_s = rest_s
        entry.is_age_unknown = False
        entry.position = b""
        entry.began_ms = 0
        entry.advanced_ms = 0
        entry.excused_until_ms = 0
        is_written = is_disk_awake or self.is_catching_up or (is_requested and self._is_long)
        self._is_in_pass = self.is_catching_up = False
        self._retry_s = self._soon_s
        if is_written or self._logbook.has_stored_position(self._name):
            await self._logbook.write()
