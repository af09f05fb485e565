"""Which requests a trace shows, and which names it calls the busiest."""

from math import isqrt

import pytest

from dynafs.admin.tracing.filters import RequestFilter
from dynafs.admin.tracing.tally import TrafficTally
from dynafs.api.operating.trace_updates import TraceQuery
from tests.admin.tracing.traced import traced

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(
    ("query", "shown", "hidden"),
    [
        ({"bucket": "a"}, {"bucket": "a"}, {"bucket": "ab"}),
        ({"bucket": "a", "prefix": "x"}, {"bucket": "b", "source": "a/x1"}, {"bucket": "a", "source": "b/x1"}),
        ({"prefix": "x/"}, {"target": "/a?prefix=x%2Fy"}, {"target": "/a?prefix=y"}),
        ({"prefix": "x/"}, {"operation": "DeleteObjects"}, {"object": "y/x/"}),
        ({"key": "app"}, {"key_name": "app"}, {"key_name": "apple"}),
        ({"key": "K"}, {"claimed_key": "K"}, {}),
        ({"client": "10.0.0.0/24"}, {}, {"address": "::1"}),
        ({"client": "0::1"}, {"address": "::1"}, {"address": ""}),
        ({"operation": "delete"}, {"operation": "DeleteObject"}, {}),
        ({"errors": True}, {"status": 0}, {"status": 304}),
        ({"slower_than_ms": 5}, {"duration_ms": 6}, {}),
        ({"slower_than_ms": 1}, {}, {"is_stream": True}),
        ({}, {"target": "/metrics", "bucket": "metrics"}, {"target": "/metrics", "api": "native"}),
        ({}, {"api": "console", "status": 403}, {"api": "console"}),
        ({"all": True, "key": "K"}, {"api": "console", "key": "K"}, {}),
    ],
)
def test_filters(query, shown, hidden):
    wanted = RequestFilter(TraceQuery(**query))
    assert (wanted.matches(traced(**shown)), wanted.matches(traced(**hidden))) == (True, False)


def test_late_and_rare_heavy_names_stand_out_among_countless_others(monkeypatch):
    monkeypatch.setattr("dynafs.admin.tracing.tally.NAMES_MAX", 100)
    tally = TrafficTally()
    tally.count(traced(bucket="large", sent_bytes=1 << 30))
    for number in range(2000):
        tally.count(traced(bucket=f"early-{isqrt(number)}"))
    for number in range(10_000):
        tally.count(traced(bucket=f"once-{number}" if number % 10 else "late", sent_bytes=0))
    ranking = tally.buckets.ranking(1000)
    first = ranking.by_requests[0]
    assert (first.name, ranking.by_bytes[0].name, ranking.is_exact) == ("late", "large", False)
    assert 950 <= first.requests <= 1000
    assert len(ranking.by_requests) <= 100
