"""The last hour of client requests, kept in memory: what the counters of the metrics gained in each interval.

Problem: an operator who looks at a cluster needs to see its last hour, also where no Prometheus collects the metrics.

Rule: every 10 seconds the difference of the counters is kept, an hour of them: 360 small tuples. Latencies come from
the histogram of the metrics, so that serving a request costs nothing more.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from itertools import accumulate
from typing import NamedTuple

from dynafs.api.operating.activity import NodeActivity
from dynafs.local.observe.metrics import LATENCY_BOUNDS_S, HttpRequests
from dynafs.local.observe.supervision import cancel_and_wait, supervised

INTERVAL_S = 10
INTERVALS_MAX = 360


class _Interval(NamedTuple):
    """One value of each list of NodeActivity."""

    until_unix_ms: int
    requests: int
    errors: int
    received_bytes: int
    sent_bytes: int
    p50_ms: float
    p99_ms: float


class ActivityLog:
    """The activity of this node."""

    def __init__(self, requests: HttpRequests, wall_ms: Callable[[], int]) -> None:
        self._requests = requests
        self._wall_ms = wall_ms
        self._before = requests.totals()
        self._intervals: deque[_Interval] = deque(maxlen=INTERVALS_MAX)
        self._task: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Start to take samples."""
        self._task = supervised("activity log", self._run)

    async def _run(self) -> None:
        while True:
            await asyncio.sleep(INTERVAL_S)
            self.sample()

    def sample(self) -> None:
        """End an interval, and begin the next one."""
        before = self._before
        now = self._requests.totals()
        self._before = now
        times = [after - earlier for earlier, after in zip(before.times, now.times, strict=True)]
        self._intervals.append(
            _Interval(
                self._wall_ms(),
                sum(times),
                now.errors - before.errors,
                now.received_bytes - before.received_bytes,
                now.sent_bytes - before.sent_bytes,
                quantile_ms(times, 0.5),
                quantile_ms(times, 0.99),
            )
        )

    @property
    def latest_unix_ms(self) -> int:
        """The end of the latest interval, 0 without any."""
        return self._intervals[-1].until_unix_ms if self._intervals else 0

    def report(self) -> NodeActivity:
        """Return the intervals so far."""
        return NodeActivity(*map(list, zip(*self._intervals, strict=True)))

    async def close(self) -> None:
        """Stop taking samples."""
        await cancel_and_wait(self._task)


def quantile_ms(times: Sequence[int], share: float) -> float:
    """Return the time that a share of the requests took at most, 0 without requests.

    times: requests by bucket of LATENCY_BOUNDS_S and above. Within a bucket they are taken as evenly spread; those
    above the last bound count as that bound.
    """
    wanted = share * sum(times)
    bounds = (0.0, *LATENCY_BOUNDS_S, LATENCY_BOUNDS_S[-1])
    for i, up_to in enumerate(accumulate(times)):
        if times[i] and up_to >= wanted:
            part = 1 - (up_to - wanted) / times[i]
            return round(1000 * (bounds[i] + (bounds[i + 1] - bounds[i]) * part), 2)
    return 0.0
