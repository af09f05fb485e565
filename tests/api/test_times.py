"""Times as people type them."""

import time
from datetime import UTC, datetime

import pytest

from dynafs.api.times import future_ms, iso_time, past_ms
from dynafs.errors import RequestInvalid

NOW_MS = int(datetime(2026, 12, 24, 23, 30, tzinfo=UTC).timestamp()) * 1000


@pytest.fixture(autouse=True)
def _central_europe():
    """There, it is half past midnight on the 25th."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(("understood", "spellings"), {
    "2026-12-25T00:30:00.000+01:00": ["now", "0s", "0:30", "today 00:30", "23:30 UTC"],
    "2026-12-24T23:00:00.000+01:00": ["90m", "1h30m", "1.5h", "1 hour 30 minutes ago", "Yesterday 23:00"],
    "2026-12-24T00:00:00.000+01:00": ["2026-12-24", "20261224", "yesterday", "2026-12-24+01:00"],
    "2026-07-01T09:05:00.000+02:00": [
        "2026-07-01 9:05", " 2026-07-01T09:05:00 ", "2026-07-01t07:05z", "20260701T070500Z", "2026-07-01 02:05 -0500",
        "2026-07-01 07:05:00 UTC", datetime(2026, 7, 1, 7, 5, tzinfo=UTC), datetime.fromisoformat("2026-07-01T09:05"),
    ],
    "2026-10-25T02:30:00.123+01:00": ["2026-10-25T01:30:00,123999999Z"],
}.items())  # fmt: skip
def test_spellings(understood, spellings) -> None:
    for text in (*spellings, understood):
        assert iso_time(past_ms(text, NOW_MS)) == understood, text


@pytest.mark.parametrize(("reason", "spellings"), {
    "not a valid time": [
        "", "2", "1M", "5ms", "h", "ago", "2h x", "Z", "12/11/2026", "2026-02-30", "25:00", "1798155000", "999999999y",
        "2026-12-24T10:00 01:00", "2026-12-24T10:00+25:00", "1s" * 100, "\udc80", "0000-01-01",
    ],
    r"\+01:00 is in the future": ["tomorrow", "0:31", "2027-01-01"],
    "before 1970": ["60y", "1969-01-01"],
    "add the UTC offset": ["2026-03-29 02:30", "2026-10-25 02:30"],
}.items())  # fmt: skip
def test_bad_times_name_the_reason(reason, spellings) -> None:
    for text in spellings:
        with pytest.raises(RequestInvalid, match=reason):
            past_ms(text, NOW_MS)


def test_given_zone_replaces_the_local_one() -> None:
    assert iso_time(past_ms("today", NOW_MS, UTC), UTC) == "2026-12-24T00:00:00.000+00:00"


def test_retentions_count_forward() -> None:
    assert future_ms("2h", NOW_MS) == NOW_MS + 7_200_000
    assert iso_time(future_ms("9999-12-31T23:59Z", NOW_MS)) == "9999-12-31T23:59:00.000+00:00"
    with pytest.raises(RequestInvalid, match="in the past"):
        future_ms("2h ago", NOW_MS)
