"""Dates are in UTC, whatever the time zone of the node."""

import time
from datetime import date

import pytest

from dynafs.core.files.conditions import parse_date
from dynafs.core.files.history.changes import Purge
from dynafs.core.files.history.locks import Lock, Retention, RetentionMode
from dynafs.core.files.history.rule import Rule
from dynafs.core.files.history.times import AgreedTime
from dynafs.core.files.lifecycle import DAY_MS, LifecycleRule
from dynafs.core.files.versioning import Versioning
from tests.support.file_rules import NAME, error_of, versioned

pytestmark = pytest.mark.everyday


@pytest.fixture(autouse=True)
def west_of_greenwich():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "PST8")
        time.tzset()
        yield
    time.tzset()


def test_http_date_and_the_year_that_decides_its_century_are_in_utc():
    assert parse_date("Thu, 01 Jan 1970 00:00:05 GMT", now_s=0) == 5
    assert parse_date("Friday, 01-Jan-50 00:00:00 GMT", now_s=946_684_800) == 2_524_608_000


def test_files_expire_at_midnight_utc():
    assert LifecycleRule(id="a", expire_on=date(1970, 1, 3)).expires_ms(0) == 2 * DAY_MS


def test_refusal_shows_the_end_of_a_retention_in_utc():
    head = versioned("a", 1, lock=Lock(Retention(RetentionMode.COMPLIANCE, DAY_MS)))
    rule = Rule(NAME, head, Versioning(), AgreedTime(0, 0))
    assert error_of(rule.check_purge, head, Purge("")).message.endswith("until 1970-01-02T00:00:00Z")
