"""The last hour of client requests."""

import pytest

from dynafs.local.observe.activity import INTERVALS_MAX, ActivityLog, quantile_ms
from dynafs.local.observe.metrics import LATENCY_BOUNDS_S, HttpRequests

pytestmark = pytest.mark.everyday


def test_each_interval_has_what_happened_in_it() -> None:
    """Counters only grow; an interval shows by how much."""
    requests, times_ms = HttpRequests(), iter(range(10_000, 10**9, 10_000))
    requests.add("GET", 200, 0.5, sent_bytes=7)
    log = ActivityLog(requests, lambda: next(times_ms))
    log.sample()
    requests.add("PUT", 201, 0.002, received_bytes=100, sent_bytes=10)
    requests.add("GET", 503, 0.002, sent_bytes=5)
    log.sample()
    found = log.report()
    assert (found.until_unix_ms, found.requests, found.errors) == ([10_000, 20_000], [0, 2], [0, 1])
    assert (found.received_bytes, found.sent_bytes) == ([0, 100], [0, 15])
    assert found.p50_ms[0] == 0
    assert 1 < found.p50_ms[1] < found.p99_ms[1] <= 2.5


def test_log_keeps_an_hour() -> None:
    """Older intervals make room."""
    log = ActivityLog(HttpRequests(), lambda: 0)
    assert log.report().requests == []
    for _ in range(INTERVALS_MAX + 5):
        log.sample()
    assert len(log.report().requests) == INTERVALS_MAX


@pytest.mark.parametrize(("share", "expected_ms"), [(0.5, 1.0), (1.0, 2.5), (0.75, 1.75)])
def test_quantiles_lie_between_the_bounds_of_their_bucket(share: float, expected_ms: float) -> None:
    """Half of the requests took up to 1 ms, the other half up to 2.5 ms."""
    assert quantile_ms([4, 4] + [0] * (len(LATENCY_BOUNDS_S) - 1), share) == expected_ms


def test_slowest_requests_count_as_the_last_bound() -> None:
    """How slow they were is not counted."""
    assert quantile_ms([0] * len(LATENCY_BOUNDS_S) + [3], 0.5) == 1000 * LATENCY_BOUNDS_S[-1]
