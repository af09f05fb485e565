"""The throttle: slows jobs down while client requests take longer than they do without jobs.

The normal latency is measured while no job runs. On a node with permanent jobs, it is the best latency seen, raised
slowly over time. While jobs run, their share of their pace is halved whenever the 90th percentile of recent requests is
well above normal, and grows slowly otherwise (multiplicative decrease: Chiu, Jain 1989). It never falls to zero,
because repairs that come too late protect no data.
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
TOLERANCE, TOLERANCE_S = 1.2, 0.0003
#: Smallest share, and the factors by which the share falls and grows.
SHARE_MIN, FALL, GROWTH = 1 / 16, 0.5, 1.1
#: Weight of the newest percentile in the normal latency.
NEWEST_WEIGHT = 0.2
#: While jobs run permanently, the estimate of the normal latency doubles in this time unless a better one is measured.
DOUBLING_S = 3600.0
#: After this time without jobs, latencies count as unaffected by them.
QUIET_S = 2.0


@dataclass
class _Kind:
    """Requests of one kind. normal_s: their percentile without jobs, None until measured."""

    recent: deque[tuple[float, float]] = field(default_factory=lambda: deque(maxlen=SAMPLES))
    normal_s: float | None = None

    def percentile_s(self, now_s: float) -> float | None:
        """Return the 90th percentile of recent requests, None when there are too few."""
        while self.recent and self.recent[0][0] < now_s - RECENT_S:
            self.recent.popleft()
        if len(self.recent) < SAMPLES_MIN:
            return None
        ordered = sorted(latency_s for _, latency_s in self.recent)
        return ordered[int(0.9 * (len(ordered) - 1))]

    def learn(self, percentile_s: float) -> None:
        """Update the normal latency by a percentile that was measured without jobs."""
        known = percentile_s if self.normal_s is None else self.normal_s
        self.normal_s = known + NEWEST_WEIGHT * (percentile_s - known)

    def bound(self, percentile_s: float, passed_s: float) -> None:
        """Lower the normal latency to a percentile measured while jobs ran, if that is smaller. passed_s: since the
        last update."""
        known = percentile_s if self.normal_s is None else self.normal_s * 2 ** (passed_s / DOUBLING_S)
        self.normal_s = min(known, percentile_s)

    def is_late(self, percentile_s: float) -> bool:
        """Return whether a percentile is well above normal."""
        return self.normal_s is not None and percentile_s > TOLERANCE * self.normal_s + TOLERANCE_S


class Throttle:
    """Computes the share of their normal pace that the jobs of one node may use."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._kinds: dict[str, _Kind] = {}
        self._worked_s = self._adjusted_s = monotonic_s()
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
        return any(
            len(one.recent) >= SAMPLES_MIN and one.recent[-SAMPLES_MIN][0] >= since_s for one in self._kinds.values()
        )

    def share(self) -> float:
        """Return the share of its normal pace, above 0 up to 1, that a job may use for its next step."""
        self._worked_s = self._monotonic_s()
        self._adjust(self._worked_s)
        return self._share

    def _adjust(self, now_s: float) -> None:
        if now_s < self._adjusted_s + ADJUST_INTERVAL_S:
            return
        passed_s, self._adjusted_s = now_s - self._adjusted_s, now_s
        is_quiet, is_late = now_s > self._worked_s + QUIET_S, False
        for kind in self._kinds.values():
            percentile_s = kind.percentile_s(now_s)
            if percentile_s is not None and is_quiet:
                kind.learn(percentile_s)
            elif percentile_s is not None:
                kind.bound(percentile_s, passed_s)
                is_late |= kind.is_late(percentile_s)
        self._share = max(self._share * FALL, SHARE_MIN) if is_late else min(self._share * GROWTH, 1.0)
