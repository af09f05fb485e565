"""The throttle: slows jobs down while client requests take longer than they do without jobs.

While jobs run, their share of their pace is halved whenever the 90th percentile of recent requests is well above
normal, and grows slowly otherwise (multiplicative decrease: Chiu, Jain 1989). It never falls to zero, because repairs
that come too late protect no data.

The normal latency is measured while no job runs, and while jobs hardly run. A refill can take a day, in which the load
of clients changes: latency that stays high at the smallest share is not due to jobs, and must not hold them there.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

#: Size of the window of recent requests, in requests and in seconds.
SAMPLES, RECENT_S = 256, 2.0
#: With fewer recent requests, no percentile is computed.
SAMPLES_MIN = 16
#: Interval at which the share is adjusted.
ADJUST_INTERVAL_S = 0.25
#: Jobs slow down when the percentile exceeds TOLERANCE times the normal one plus TOLERANCE_S.
TOLERANCE, TOLERANCE_S = 1.3, 0.0003
#: Smallest share, and the factors by which the share falls and grows.
SHARE_MIN, FALL, GROWTH = 1 / 16, 0.5, 1.1
#: Up to this share, latencies count as unaffected by jobs.
SHARE_HARMLESS = 1.5 * SHARE_MIN
#: Weight of the newest percentile in the normal latency.
NEWEST_WEIGHT = 0.1
#: After this time without jobs, latencies count as unaffected by them.
QUIET_S = 2.0


@dataclass
class _Kind:
    """Requests of one kind. normal_s: their percentile without jobs, None until measured."""

    recent: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=SAMPLES))
    normal_s: float | None = None

    def has_samples(self, since_s: float) -> bool:
        """Return whether enough requests for a percentile have ended since a time."""
        return len(self.recent) >= SAMPLES_MIN and self.recent[-SAMPLES_MIN][0] >= since_s

    def percentile_s(self, since_s: float) -> float:
        """Return the 90th percentile of the requests since a time."""
        ordered = sorted(latency_s for ended_s, latency_s in self.recent if ended_s >= since_s)
        return ordered[int(0.9 * (len(ordered) - 1))]

    def learn(self, percentile_s: float, *, is_unaffected: bool) -> None:
        """Update the normal latency. A percentile that jobs may have raised can only lower it, and no outlier raises it
        by much."""
        known_s = percentile_s if self.normal_s is None else self.normal_s
        highest_s = TOLERANCE * known_s + TOLERANCE_S if is_unaffected else known_s
        self.normal_s = known_s + NEWEST_WEIGHT * (min(percentile_s, highest_s) - known_s)

    def is_late(self, percentile_s: float) -> bool:
        """Return whether a percentile is well above normal."""
        return self.normal_s is not None and percentile_s > TOLERANCE * self.normal_s + TOLERANCE_S


class Throttle:
    """Computes the share of their normal pace that the jobs of one node may use."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._kinds: dict[str, _Kind] = {}
        self._worked_s = self._adjusted_s = self._fell_s = monotonic_s()
        self._share = 1.0

    def add(self, kind: str, latency_s: float) -> None:
        """Add the latency of one client request. kind: groups requests that normally take about equally long."""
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
        self._worked_s = self._monotonic_s()
        self._adjust(self._worked_s)
        return self._share

    def _adjust(self, now_s: float) -> None:
        if now_s < self._adjusted_s + ADJUST_INTERVAL_S:
            return
        self._adjusted_s = now_s
        is_quiet, is_late, is_unclear = now_s > self._worked_s + QUIET_S, False, False
        # Requests from before the last decrease have been answered by it. One spike must not count again and again.
        since_s = max(now_s - RECENT_S, self._fell_s)
        for kind in self._kinds.values():
            if kind.has_samples(since_s):
                percentile_s = kind.percentile_s(since_s)
                kind.learn(percentile_s, is_unaffected=is_quiet or self._share <= SHARE_HARMLESS)
                is_late |= kind.is_late(percentile_s)
            else:
                is_unclear |= kind.has_samples(now_s - RECENT_S)
        if is_late and not is_quiet:
            self._share, self._fell_s = max(self._share * FALL, SHARE_MIN), now_s
        elif not is_unclear:
            self._share = min(self._share * GROWTH, 1.0)
