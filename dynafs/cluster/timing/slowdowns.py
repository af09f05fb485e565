"""Finds the peers that have been much slower than they usually are. Only the status uses this; no request does.

A peer is compared with its own past, so distance does not count. Its delay is also compared with that of the other
peers, which rises as well when the cluster is busy or this node is slow itself.
"""

from collections import deque
from collections.abc import Callable, Mapping
from statistics import median_high

import msgspec

from dynafs.cluster.timing.latency import PeerLatency
from dynafs.local.ports.peers import Link

#: A peer is slow when its delay exceeds DELAY_S_MIN, and FACTOR times both its usual latency and the others' delay.
DELAY_S_MIN = 0.1
FACTOR = 4.0
#: It must be slow in SLOW_CHECKS of the last CHECKS. One late reply fades from the mean latency sooner.
SLOW_CHECKS = 15
CHECKS = 20
#: Older checks are ignored, so that a finding also ends without further requests.
EXPIRED_S = 180.0
#: Checks over which the usual latency is averaged. A slow peer's latency becomes its usual one only after hours.
USUAL_CHECKS = 300
USUAL_CHECKS_WHILE_SLOW = 86_400


class PeerSpeed(msgspec.Struct, frozen=True):
    """How quickly a peer has answered lately, as one node has measured it."""

    is_slow: bool
    recent_s: float
    usual_s: float


class _History:
    def __init__(self, usual_s: float) -> None:
        self.usual_s = usual_s
        self._count = 0
        #: (time, latency, whether that was slow)
        self._checks: deque[tuple[float, float, bool]] = deque(maxlen=CHECKS)

    def add(self, now_s: float, latency_s: float, *, is_slow: bool) -> None:
        self._checks.append((now_s, latency_s, is_slow))
        self._count += 1
        averaged = USUAL_CHECKS_WHILE_SLOW if is_slow else min(self._count, USUAL_CHECKS)
        self.usual_s += (latency_s - self.usual_s) / averaged

    def speed(self, now_s: float) -> PeerSpeed | None:
        recent = [(latency_s, is_slow) for at_s, latency_s, is_slow in self._checks if at_s > now_s - EXPIRED_S]
        if len(recent) < SLOW_CHECKS:
            return None
        slow_count = sum(is_slow for _, is_slow in recent)
        return PeerSpeed(slow_count >= SLOW_CHECKS, median_high(latency_s for latency_s, _ in recent), self.usual_s)


class Slowdowns:
    """Follows the latencies of one kind of request over time."""

    def __init__(self, latencies: PeerLatency, monotonic_s: Callable[[], float]) -> None:
        self._latencies = latencies
        self._monotonic_s = monotonic_s
        self._checked_s = monotonic_s()
        self._histories: dict[str, _History] = {}

    def check(self, links: Mapping[str, Link]) -> None:
        """Judge the peers that have answered since the last check, which was about a second ago.

        links: the network path to each peer that is up.
        """
        now_s = self._monotonic_s()
        recent = {node: mean_s for node in links if (mean_s := self._latencies.recent_s(node)) is not None}
        for node in recent.keys() - self._histories.keys():
            self._histories[node] = _History(recent[node])
        delays_s = {node: mean_s - self._histories[node].usual_s for node, mean_s in recent.items()}
        for node in recent.keys() & self._latencies.sampled_since(self._checked_s):
            history = self._histories[node]
            # Without another peer to compare it with, the delay may be this node's own.
            others_s = [delay_s for other, delay_s in delays_s.items() if other != node] or [delays_s[node]]
            # Transfers fill the queue of a link to another site, and pings show by how much.
            link_s = links[node].round_trip_s if links[node].is_long else 0.0
            limit_s = max(DELAY_S_MIN, FACTOR * max(history.usual_s, median_high(others_s), link_s))
            history.add(now_s, recent[node], is_slow=delays_s[node] > limit_s)
        self._checked_s = now_s

    def speeds(self) -> dict[str, PeerSpeed]:
        """Return the speed of each peer that has lately answered often enough to be judged."""
        now_s = self._monotonic_s()
        return {node: speed for node, one in self._histories.items() if (speed := one.speed(now_s)) is not None}
