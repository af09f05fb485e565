"""`tools/dev bench links`: its arguments, its limits and its tables."""

import pytest

from tools.bench.links.cases import parse_run
from tools.bench.links.results import Result, document
from tools.stress.links.profiles import PROFILES


@pytest.mark.parametrize(
    ("profile", "case", "limit_ms"),
    [
        ("thin", "get_4k", 300),
        ("sites", "multipart_64m", 4 * 50 + 2 * 5561.5),
        ("sites", "blackhole_1m", 50 + 86.9),
        ("far", "put_64m", 0.4 + 556.2),
    ],
)
def test_limit_counts_round_trips_and_a_copy_for_each_near_peer(profile, case, limit_ms) -> None:
    assert parse_run(profile).limit_ms(case) == pytest.approx(limit_ms, abs=0.1)


def test_every_profile_has_cases_and_unknown_names_are_refused() -> None:
    assert all("put_4k" in parse_run(profile).cases for profile in PROFILES)
    for word in ("hoem", "home:put_4k,put_5k"):
        with pytest.raises(ValueError, match="choose from"):
            parse_run(word)


def test_table_shows_failed_requests_and_their_reason() -> None:
    results = {"dynafs": {"put": Result(failures=["PUT: 503"] * 2)}, "minio": {"put": Result(12.5, {"p90": 20})}}
    assert document("home", {"put": 10}, results).splitlines()[4:] == [
        "| `put` | 10.0 | **2 failed** | 12.5 |",
        "| - p90 |  |  | 20.0 |",
        "",
        "- put, dynafs, 2 failed: PUT: 503",
    ]
