"""The time on which a majority of owners agree, and the revisions that follow from it."""

from itertools import combinations, product

import pytest

from dynafs.core.files.history.times import AgreedTime, agreed_time
from tests.support.file_rules import MS

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(("owner_count", "majority"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3)])
def test_time_is_that_of_the_earliest_majority_whose_clocks_are_close(owner_count, majority):
    for answered in range(owner_count + 1):
        for clocks in product((0, 10, 11, 30), repeat=answered):
            spans = [(min(group), max(group)) for group in combinations(clocks, majority)]
            close = [AgreedTime(earliest, latest) for earliest, latest in spans if latest - earliest <= 10]
            assert agreed_time(clocks, owner_count, skew_ms=10) == min(close, default=None), clocks


def test_revision_follows_the_fastest_clock_and_always_grows():
    now = AgreedTime(900, 1000)
    for before, after in [(0, 1000 * MS), (1000 * MS, 1000 * MS + 1), (99_000 * MS, 99_000 * MS + 1)]:
        assert now.revision_after(before) == after


def test_after_a_setback_a_version_inherits_a_date_at_most_a_minute_ahead():
    now = AgreedTime(900, 1000, reached_ms=500_000)
    for before, after in [
        (0, 1000 * MS),
        (61_000 * MS, 61_000 * MS + 1),
        (61_000 * MS + 1, 500_000 * MS),
        (600_000 * MS, 600_000 * MS + 1),
    ]:
        assert now.revision_after(before) == after
