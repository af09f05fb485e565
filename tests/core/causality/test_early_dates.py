"""Ranges of early dates stay few, and joining them never shortens a lifetime."""

import random

import pytest

from dynafs.core.causality.early_dates import RANGES_MAX, EarlyDates, counted_ms, union

pytestmark = pytest.mark.everyday


def test_union_is_bounded_and_counts_no_date_earlier_than_any_range():
    rng = random.Random(1)
    firsts = [rng.randrange(10**6) for _ in range(3 * RANGES_MAX)]
    ranges = [EarlyDates(first, first + rng.randrange(2000), rng.randrange(1, 10**6)) for first in firsts]
    joined = union(ranges)
    assert len(joined) == RANGES_MAX
    assert union([*joined, *ranges]) == joined
    for one in ranges:
        assert all(counted_ms(joined, date) >= date + one.early_ms for date in (one.first_ms, one.last_ms))
    assert counted_ms(joined, 2 * 10**6) == 2 * 10**6
