"""The throttle: slows jobs down while client requests take longer than they do without jobs.

While jobs run, their share of their pace is halved whenever the 90th percentile of recent requests is well above
normal, and grows slowly otherwise (multiplicative decrease: Chiu, Jain 1989). It never falls to zero, because repairs
that come too late protect no data.

The normal latency is measured while no job runs, and while jobs hardly run. A refill can take a day, in which the load
of clients changes: latency that stays high at the smallest share is not due to jobs, and must not hold them there. If
long work began before the first requests, its share falls to the smallest once, to measure the normal latency there.

Latencies are taken inside a request's handler, so those of a light load lack the wait for the event loop, and it is
added (`loop_wait`). Under a heavy load, that wait is due to the requests themselves.

Work that restores missing copies has a share of its own. Beside a light load it falls only for a delay that clients can
feel. A heavy load loses throughput with any delay, so repair gives way to it like other work.
"""

import math
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

#: Size of the window of recent requests, in requests and in seconds.
SAMPLES = 256
RECENT_S = 2.0
#: Requests that a percentile needs.
SAMPLES_MIN = 16
#: For rare requests, the window reaches back this far to find them.
RARE_S = 20.0
#: Interval at which the share is adjusted.
ADJUST_INTERVAL_S = 0.25
#: Jobs slow down when the percentile exceeds TOLERANCE times the normal one plus TOLERANCE_S.
TOLERANCE = 1.3
TOLERANCE_S = 0.0003
#: The same for repair: about two seeks. Any transfer doubles the latency of a request that is served from memory.
REPAIR_TOLERANCE_S = 0.02
#: A load is light up to this mean number of concurrent record reads and writes, the most of one sequential client.
LIGHT_IN_FLIGHT = 1.0
#: Smallest share.
SHARE_MIN = 1 / 16
#: The factors by which the share falls and grows.
FALL = 0.5
GROWTH = 1.1
#: Up to this share, latencies count as unaffected by jobs.
SHARE_HARMLESS = 1.5 * SHARE_MIN
#: Weight of the newest percentile in the normal latency.
NEWEST_WEIGHT = 0.1
#: After this time without jobs, latencies count as unaffected by them.
QUIET_S = 2.0
#: Work is long after this time. Shorter work is not slowed down to measure the normal latency.
LONG_S = 5.0


@dataclass
class _Kind:
    """Requests of one kind."""

    recent: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=SAMPLES))

    def has_samples(self, since_s: float) -> bool:
        """Return whether enough requests for a percentile have ended since a time."""
        return len(self.recent) >= SAMPLES_MIN and self.recent[-SAMPLES_MIN][0] >= since_s

    def is_active(self, now_s: float) -> bool:
        """Return whether requests still come, and often enough to judge their latency."""
        return self.has_samples(now_s - RARE_S) and self.recent[-1][0] >= now_s - RECENT_S

    def window_start_s(self, now_s: float) -> float:
        """Return the time from which the requests of an active kind count as recent."""
        return min(now_s - RECENT_S, self.recent[-SAMPLES_MIN][0])

    def percentile_s(self, since_s: float) -> float:
        """Return the 90th percentile of the requests since a time."""
        ordered = sorted(latency_s for ended_s, latency_s in self.recent if ended_s >= since_s)
        return ordered[int(0.9 * (len(ordered) - 1))]

    def in_flight(self, now_s: float) -> float:
        """Return the mean number of concurrent requests (Little's law)."""
        since_s = max(self.recent[0][0] - self.recent[0][1], now_s - RECENT_S)
        busy_s = sum(min(latency_s, ended_s - since_s) for ended_s, latency_s in self.recent if ended_s > since_s)
        return busy_s / (now_s - since_s) if busy_s else 0.0


class _Moment(NamedTuple):
    """The state of a node when the throttle is adjusted.

    wait_s: the wait for the event loop, which the measured latencies do not include.
    is_light: whether the load from clients is light.
    is_quiet: whether no job has worked for QUIET_S.
    is_long: whether jobs have been working for more than LONG_S.
    """

    now_s: float
    wait_s: float
    is_light: bool
    is_quiet: bool
    is_long: bool


class _Share:
    """The share of work that may add `tolerance_s` to the latency of a light load."""

    def __init__(self, tolerance_s: float, now_s: float) -> None:
        self.value = 1.0
        self._tolerance_s = tolerance_s
        self._fell_s = now_s
        #: {kind of request: its percentile without this work}
        self._normal_s: dict[str, float] = {}
        #: kinds whose latency has been seen without this work
        self._calibrated: set[str] = set()
        #: the share to return to, while it is at its smallest only to calibrate
        self._suspended: float | None = None

    def adjust(self, active: Mapping[str, _Kind], moment: _Moment) -> None:
        """Follow the recent requests of the active kinds."""
        now_s = moment.now_s
        percentiles_s: dict[str, float] = {}
        for name, kind in active.items():
            # Requests from before the last decrease have been answered by it. One spike must not count again and again.
            since_s = max(kind.window_start_s(now_s), self._fell_s)
            if kind.has_samples(since_s):
                percentiles_s[name] = kind.percentile_s(since_s) + moment.wait_s
        is_clear = len(percentiles_s) == len(active)
        if self._suspended is not None:
            if is_clear:
                self._calibrate(percentiles_s, moment, self._suspended)
            return
        is_unaffected = moment.is_quiet or self.value <= SHARE_HARMLESS
        for name, percentile_s in percentiles_s.items():
            self._learn(name, percentile_s, is_unaffected=is_unaffected)
        if not moment.is_quiet and any(self._is_late(name, one, moment) for name, one in percentiles_s.items()):
            self.value = max(self.value * FALL, SHARE_MIN)
            self._fell_s = now_s
        elif moment.is_long and not self._calibrated.issuperset(percentiles_s):
            self._suspended = self.value
            self.value = SHARE_MIN
            self._fell_s = now_s
        elif is_clear:
            # Rare requests show the effect of a larger share later, so it grows more slowly.
            window_s = min((now_s - kind.window_start_s(now_s) for kind in active.values()), default=RECENT_S)
            self.grow(RECENT_S / window_s)

    def _is_late(self, kind: str, percentile_s: float, moment: _Moment) -> bool:
        tolerance_s = self._tolerance_s if moment.is_light else TOLERANCE_S
        return percentile_s > TOLERANCE * self._normal_s[kind] + tolerance_s

    def _calibrate(self, percentiles_s: Mapping[str, float], moment: _Moment, suspended: float) -> None:
        """Take percentiles at the smallest share for normal. Return to the former share unless it delayed requests."""
        was_late = False
        for name, percentile_s in percentiles_s.items():
            before_s = self._normal_s.get(name, percentile_s)
            self._normal_s[name] = min(before_s, percentile_s)
            was_late |= self._is_late(name, before_s, moment)
        self._calibrated.update(percentiles_s)
        self._suspended = None
        if not was_late:
            self.value = suspended

    def grow(self, intervals: float) -> None:
        """Grow as in so many intervals without late requests."""
        is_recovered = intervals >= math.log(1 / self.value, GROWTH)
        self.value = 1.0 if is_recovered else self.value * GROWTH**intervals

    def _learn(self, kind: str, percentile_s: float, *, is_unaffected: bool) -> None:
        """Update the normal latency. A percentile that jobs may have raised can only lower it, and no outlier raises it
        by much."""
        known_s = self._normal_s.get(kind, percentile_s)
        if is_unaffected and kind not in self._calibrated:
            self._calibrated.add(kind)
            known_s = min(known_s, percentile_s)
        highest_s = TOLERANCE * known_s + TOLERANCE_S if is_unaffected else known_s
        self._normal_s[kind] = known_s + NEWEST_WEIGHT * (min(percentile_s, highest_s) - known_s)


class Throttle:
    """Computes the share of their normal pace that the jobs of one node may use."""

    def __init__(self, monotonic_s: Callable[[], float], loop_wait_s: Callable[[], float] = lambda: 0.0) -> None:
        """Create a throttle that has seen no requests yet.

        loop_wait_s: returns the recent wait for the event loop. It is called only while jobs and clients are active.
        """
        self._monotonic_s = monotonic_s
        self._loop_wait_s = loop_wait_s
        self._kinds: dict[str, _Kind] = {}
        self._worked_s = self._adjusted_s = now_s = monotonic_s()
        #: start of the work that has gone on since without a quiet time
        self._working_since_s = now_s
        self._upkeep = _Share(TOLERANCE_S, now_s)
        self._repair = _Share(REPAIR_TOLERANCE_S, now_s)

    def add(self, kind: str, latency_s: float) -> None:
        """Add the latency of one client request.

        kind: names a group of requests that normally take about equally long.
        """
        now_s = self._monotonic_s()
        known = self._kinds.get(kind)
        if known is None:
            known = self._kinds[kind] = _Kind()
        known.recent.append((now_s, latency_s))
        self._adjust(now_s)

    @property
    def has_clients(self) -> bool:
        """Whether there were enough recent requests to judge their latency."""
        since_s = self._monotonic_s() - RECENT_S
        return any(one.has_samples(since_s) for one in self._kinds.values())

    def share(self) -> float:
        """Return the share of its normal pace, above 0 up to 1, that a job may use for its next step."""
        now_s = self._monotonic_s()
        if now_s > self._worked_s + QUIET_S:
            self._working_since_s = now_s
        self._worked_s = now_s
        self._adjust(now_s)
        return self._upkeep.value

    def repair_share(self) -> float:
        """Return the same for work that restores missing copies. It is never the smaller one."""
        return max(self.share(), self._repair.value)

    def _adjust(self, now_s: float) -> None:
        if now_s < self._adjusted_s + ADJUST_INTERVAL_S:
            return
        # Nothing adjusts the shares of an idle node, so they make up for that growth here. They do not jump to 1,
        # because stalled clients are as silent as those that have left.
        missed = (now_s - self._adjusted_s - RECENT_S) / ADJUST_INTERVAL_S
        self._adjusted_s = now_s
        active = {name: kind for name, kind in self._kinds.items() if kind.is_active(now_s)}
        is_quiet = now_s > self._worked_s + QUIET_S
        is_light = sum(kind.in_flight(now_s) for kind in self._kinds.values()) <= LIGHT_IN_FLIGHT
        wait_s = self._loop_wait_s() if active and is_light and not is_quiet else 0.0
        moment = _Moment(now_s, wait_s, is_light, is_quiet, is_long=self._worked_s - self._working_since_s > LONG_S)
        for share in (self._upkeep, self._repair):
            share.grow(max(missed, 0.0))
            share.adjust(active, moment)
