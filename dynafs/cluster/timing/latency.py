"""Latencies of reads and of peers, to decide when a read should try a second owner (Dean, Barroso: "The Tail at Scale",
2013)."""

import math
from collections import deque
from collections.abc import Callable, Sequence

#: Latencies in the window, and how many new ones arrive before the percentile is computed again.
SAMPLES = 256
REFRESH_EVERY = 32


class HedgeDelay:
    """Computes the delay before a hedged read: the 95th percentile of recent latencies."""

    def __init__(self, hedge_min_s: float) -> None:
        self._samples: deque[float] = deque(maxlen=SAMPLES)
        self._hedge_min_s = hedge_min_s
        self._until_refresh = REFRESH_EVERY
        #: seconds after which to hedge
        self.hedge_s = hedge_min_s

    def add(self, latency_s: float) -> None:
        """Add the latency of one finished read."""
        self._samples.append(latency_s)
        self._until_refresh -= 1
        if self._until_refresh <= 0:
            self._until_refresh = REFRESH_EVERY
            ordered = sorted(self._samples)
            self.hedge_s = max(self._hedge_min_s, ordered[int(0.95 * (len(ordered) - 1))])


#: Time in which a peak fades to half.
HALF_LIFE_S = 2.0


class PeakLatency:
    """The longest recent latency.

    It follows the queues of disks as they build up. A percentile follows only after a burst, and is dominated by the
    many slices that were cached.
    """

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        self._peak_s = 0.0
        self._added_s = monotonic_s()

    def add(self, latency_s: float) -> None:
        """Add the latency of one finished read."""
        self._peak_s = max(latency_s, self.recent_s())
        self._added_s = self._monotonic_s()

    def recent_s(self) -> float:
        """Return the peak, as far as it has not faded."""
        return self._peak_s * math.exp2((self._added_s - self._monotonic_s()) / HALF_LIFE_S)


#: A peer is slow when its mean latency exceeds SLOW_MIN_S and SLOW_FACTOR times that of the fastest candidate.
SLOW_FACTOR = 4.0
SLOW_MIN_S = 0.005
#: Weight of the newest latency in a peer's moving mean.
NEWEST_WEIGHT = 0.2
#: After this time without a sample, a peer's latency is ignored, so that a slow peer is tried again.
EXPIRED_S = 10.0


class PeerLatency:
    """Tracks the latency of each peer, so that reads can start with fast ones."""

    def __init__(self, monotonic_s: Callable[[], float]) -> None:
        self._monotonic_s = monotonic_s
        #: {node: (mean seconds, time of the last sample)}
        self._means: dict[str, tuple[float, float]] = {}

    def add(self, node: str, latency_s: float) -> None:
        """Add the latency of a reply, or the time waited so far for a missing one."""
        mean_s, _ = self._means.get(node, (latency_s, 0.0))
        self._means[node] = (mean_s + NEWEST_WEIGHT * (latency_s - mean_s), self._monotonic_s())

    def recent_s(self, node: str) -> float | None:
        """Return a peer's mean latency, None without a recent sample."""
        mean_s, sampled_s = self._means.get(node, (None, 0.0))
        return mean_s if sampled_s > self._monotonic_s() - EXPIRED_S else None

    def sampled_since(self, since_s: float) -> set[str]:
        """Return the peers that have a sample from after this time."""
        return {node for node, (_, sampled_s) in self._means.items() if sampled_s > since_s}

    def slow_among(self, nodes: Sequence[str]) -> set[str]:
        """Return those of some candidates that are slow."""
        expired_s = self._monotonic_s() - EXPIRED_S
        known = ((node, *self._means[node]) for node in nodes if node in self._means)
        means = {node: mean_s for node, mean_s, sampled_s in known if sampled_s > expired_s}
        limit_s = max(SLOW_FACTOR * min(means.values(), default=0.0), SLOW_MIN_S)
        return {node for node, mean_s in means.items() if mean_s > limit_s}

    def slow_last(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes with slow ones moved to the end, otherwise in the given order."""
        return sorted(nodes, key=self.slow_among(nodes).__contains__)
