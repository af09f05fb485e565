"""Ranges of early dates stay few, and joining them never shortens a lifetime."""

from itertools import combinations_with_replacement, product

import pytest

from dynafs.core.causality.early_dates import RANGES_MAX, EarlyDates, counted_ms, union

pytestmark = pytest.mark.everyday


def test_ranges_that_share_a_date_are_joined_and_count_with_the_largest_error():
    spans = list(combinations_with_replacement(range(4), 2))
    for chosen in product(spans, repeat=3):
        ranges = [EarlyDates(*span, early_ms) for span, early_ms in zip(chosen, (10, 20, 30), strict=True)]
        dates_of = {one: set(range(one.first_ms, one.last_ms + 1)) for one in ranges}
        joined = union(ranges)
        for date in range(4):
            linked = {date}
            for one in ranges * 2:
                if linked & dates_of[one]:
                    linked |= dates_of[one]
            early_ms = max((one.early_ms for one in ranges if linked & dates_of[one]), default=0)
            assert counted_ms(joined, date) == date + early_ms, ranges


def test_the_closest_two_are_joined_when_there_are_too_many():
    for at in range(RANGES_MAX):
        ranges = [EarlyDates(10 * number, 10 * number + 1, 5) for number in range(RANGES_MAX + 1)]
        ranges[at] = EarlyDates(10 * at, 10 * at + 2, 7)
        assert union(ranges) == (*ranges[:at], EarlyDates(10 * at, 10 * at + 11, 7), *ranges[at + 2 :])
