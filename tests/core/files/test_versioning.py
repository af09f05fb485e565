"""The versioning mode and Object Lock configuration of a bucket, and their changes."""

from datetime import date
from itertools import product

import pytest

from dynafs.core.files.versioning import DefaultRetention, RetentionMode, Versioning, VersioningMode, versioning_of
from dynafs.errors import BucketStateInvalid
from tests.support.file_rules import error_of, invalid_field, plain_file, versioned

pytestmark = pytest.mark.everyday

DAY_MS = 86_400_000
MODE = RetentionMode.COMPLIANCE
DEFAULT = DefaultRetention(MODE, days=1)
OFF = Versioning(floor=7)
OPTED_OUT = Versioning(floor=7, is_opted_out=True)
ENABLED = Versioning(VersioningMode.ENABLED, floor=7)
SUSPENDED = Versioning(VersioningMode.SUSPENDED, floor=7)
LOCKED = Versioning(VersioningMode.ENABLED, object_lock=True, default_retention=DEFAULT, floor=7)


def test_bucket_never_returns_to_off_and_stays_enabled_under_object_lock():
    modes = VersioningMode.OFF, VersioningMode.ENABLED, VersioningMode.SUSPENDED
    for before, outcomes in {
        OFF: (OFF, ENABLED, OPTED_OUT),
        OPTED_OUT: (OFF, ENABLED, OPTED_OUT),
        ENABLED: (None, ENABLED, SUSPENDED),
        SUSPENDED: (None, ENABLED, SUSPENDED),
        LOCKED: (None, LOCKED, None),
    }.items():
        for mode, after in zip(modes, outcomes, strict=True):
            if after is None:
                assert isinstance(error_of(before.with_mode, mode), BucketStateInvalid), (before, mode)
            else:
                assert before.with_mode(mode) == after, (before, mode)


def test_bucket_that_was_never_enabled_keeps_no_history_whatever_it_reports():
    for versioning, expected in {
        OFF: ("off", False, False),
        OPTED_OUT: ("suspended", False, False),
        ENABLED: ("enabled", True, True),
        SUSPENDED: ("suspended", True, False),
    }.items():
        assert (versioning.status, versioning.is_versioned, versioning.is_enabled) == expected
        assert versioning.needs_history(plain_file()) is versioning.is_versioned
        assert versioning.needs_history(versioned("a", 0))


def test_object_lock_needs_versioning_and_outlives_its_default_retention():
    assert ENABLED.with_lock(DEFAULT) == LOCKED
    assert LOCKED.with_lock(None) == Versioning(VersioningMode.ENABLED, object_lock=True, floor=7)
    assert invalid_field(ENABLED.with_lock, DefaultRetention(MODE, days=0)) == "days"
    for versioning in (OFF, OPTED_OUT, SUSPENDED):
        assert isinstance(error_of(versioning.with_lock, None), BucketStateInvalid)


def test_default_retention_has_one_period_of_at_most_a_century():
    for days, years, field in [
        (None, None, "default_retention"),
        (1, 1, "default_retention"),
        (0, None, "days"),
        (1, None, None),
        (36_500, None, None),
        (36_501, None, "days"),
        (None, 0, "years"),
        (None, 1, None),
        (None, 100, None),
        (None, 101, "years"),
    ]:
        assert invalid_field(DefaultRetention(MODE, days, years).check) == field, (days, years)


def test_retention_of_years_lasts_as_long_as_the_longest_such_span_in_the_calendar():
    assert DefaultRetention(MODE, days=3).until_ms(5) == 5 + 3 * DAY_MS
    for years, now_ms in product(range(1, 10), (0, 5)):
        days = max((date(start + years, 1, 1) - date(start, 1, 1)).days for start in range(2024, 2028))
        assert DefaultRetention(MODE, years=years).until_ms(now_ms) == now_ms + days * DAY_MS


def test_configuration_is_stored_unless_it_is_the_default():
    assert Versioning().setting == ""
    assert versioning_of({}) == Versioning()
    assert ENABLED.setting == '{"mode":"enabled","floor":7}'
    for versioning in (OFF, OPTED_OUT, SUSPENDED, LOCKED):
        assert versioning_of({"history": versioning.setting}) == versioning
