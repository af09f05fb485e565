"""Durations as people type them."""

import pytest

from dynafs.api.durations import parse_days, parse_duration
from dynafs.errors import RequestInvalid

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize(("seconds", "spellings"), {
    0.25: ["250ms", "250 MS", ".25s"],
    1234.567: ["1,234,567 ms"],
    60: ["1m", "1 min", "1 Minute", "60S"],
    5400: ["90m", "1h30m", "1.5h", "1 h 30 min", " 1 hour\u00a030 minutes "],
    7200: ["2 hours", "2H"],
    30 * 86_400: ["30d", "30 days", "30 Days", "4w2d"],
    365.25 * 86_400: ["1y", "1 year"],
}.items())  # fmt: skip
def test_spellings(seconds, spellings) -> None:
    assert {text: parse_duration(text).seconds for text in spellings} == dict.fromkeys(spellings, seconds)


@pytest.mark.parametrize(("reason", "spellings"), {
    "write a duration such as": [
        "", "30", "d", "1h30", "1.2.3s", "1,5h", "1,500 s", "nan", "infs", "1e3s", "1:30", "2h ago", "\u0661s",
        "\udc80", "1s" * 50_000,
    ],
    "cannot be negative": ["-1h"],
    "is ambiguous": ["1M", "1H30M", "1 month", "6mo", "2 Months"],
}.items())  # fmt: skip
def test_bad_durations_name_the_reason(reason, spellings) -> None:
    for text in spellings:
        with pytest.raises(RequestInvalid, match=reason) as refused:
            parse_duration(text)
        assert len(refused.value.message) < 200


def test_bare_number_has_the_unit_of_its_place() -> None:
    assert [parse_duration("30", bare_unit=unit).seconds for unit in ("ms", "s", "d")] == [0.03, 30, 30 * 86_400]


def test_rules_of_buckets_count_whole_days_and_years_of_365() -> None:
    assert [parse_days(text, "keep") for text in ("48h", "8 weeks", "1y", "100y")] == [2, 56, 365, 36_500]
    for text in ("0d", "12h", "1.5d", "36501d", "9" * 60 + "y"):
        with pytest.raises(RequestInvalid, match="whole days from 1d to 100y"):
            parse_days(text, "keep")
