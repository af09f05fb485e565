"""Options and spec files take sizes, rates, durations and times in every spelling of their grammars."""

import json
import shlex
from datetime import UTC, date, datetime
from pathlib import Path

import pytest

from dynafs.cli.spec.reading import SpecFile
from tests.support.cli.in_process import dynafs


@pytest.fixture
def run(cluster):
    async def run(line: str, code: int = 0) -> str:
        found, out, err = await dynafs(*shlex.split(line), url=cluster.url())
        assert found == code, (line, err)
        return err if code else out

    return run


async def test_sizes(run) -> None:
    assert "chunks of 512.0 KiB" in await run("mb demo --chunk-size '0.5 mb'")
    for text, size_bytes in {"1.5TB": 3 << 39, "1Ti": 1 << 40, "500 GB": 500 << 30, "500gb": 500 << 30}.items():
        assert json.loads(await run(f"quota demo --json --size '{text}'"))["quota"]["size_bytes_max"] == size_bytes
    assert "at most 500.0 GiB" in await run("quota demo --size '500.0 GiB'")
    assert "--size: '-1G': it cannot be negative" in await run("quota demo --size -1G", 2)


async def test_number_of_files_as_quota_prints_it(run) -> None:
    await run("mb demo")
    assert "objects  0  (at most 1,250,000)" in await run("quota demo --files 1,250,000")
    assert "write a number of objects" in await run("quota demo --files 1,25", 2)
    assert "at most" not in await run("quota demo --files 'no limit' --size 'no limit'")


async def test_rates_without_a_unit_are_mib_per_s(run) -> None:
    for text, bytes_per_s in {"3": 3 << 20, "0.5": 1 << 19, "1.5 GiB/s": 3 << 29, "100k": 102_400}.items():
        jobs = json.loads(await run(f"jobs --json --limit 'walk={text}'"))["jobs"]
        assert [job["bytes_per_s_max"] for job in jobs if job["name"] == "walk"] == [bytes_per_s]
    for text, shown in {"50": "50", "+1_000": "1000", "1GB/s": "1024", "1048576": "1048576", "512K": "0.5"}.items():
        assert await run(f"ring throttle {text}") == f"each node fetches up to {shown} MiB/s\nset on n1, n2, n3\n"
    assert "at most 1048576 MiB/s" in await run("ring throttle 2TB", 2)


async def test_durations(run) -> None:
    await run("mb demo")
    for text, days in {"30 days": 30, "48h": 2, "1y": 365, "100y": 36_500}.items():
        assert f"stay {days}d after" in await run(f"versioning demo on --keep '{text}'")
    assert "is ambiguous" in await run("versioning demo --keep 6M", 2)
    for text, shown in {"2 years": "2y", "8 weeks": "56d", "1y1d": "366d", "365d": "365d"}.items():
        assert f"locked for {shown} in" in await run(f"object-lock demo on --yes --governance '{text}'")
    rule = await run("lifecycle demo --expire-days '4 weeks' --noncurrent-days 5 --abort-uploads-days 2d")
    assert ("28 days after" in rule, "after 5 days" in rule, "after 2 days" in rule) == (True, True, True)
    for text in ("1h30m", "'2 minutes'", "90", "1e3", "inf"):
        await run(f"hints wait --timeout {text}")
    for text in ("nan", "-1", "soon"):
        assert "write a duration" in await run(f"hints wait --timeout {text}", 2)
    assert "at most 7d" in await run("join-token --expires '1 week 1 day'", 2)
    assert "at least 1s" in await run("join-token --expires 10ms", 2)


async def test_key_ends_after_a_duration_or_at_the_time_that_is_printed(run) -> None:
    await run("key create backup --id backup --expires '30 days'")
    assert "expires  2090-01-31 12:00:00+00:00" in await run("key expire backup '2090-01-31 12:00:00+00:00'")
    assert "is in the past" in await run("key expire backup 2020-01-01", 2)
    await run("key create other --expires never")


def test_spec_file() -> None:
    text = """
        [buckets.a]
        chunk_size_bytes = "0.5 mb"
        quota.size_bytes_max = "1.5TB"
        default_retention = { mode = "governance", days = "8 weeks" }
        lifecycle = [{ id = "x", expire_days = "1y", noncurrent_days = 3 }, { id = "y", expire_on = "Jan 31, 2090" }]
        tags = { size_bytes = "big", days = "many" }
        [buckets.b]
        quota.size_bytes_max = "1 000 MiB"
        default_retention = { mode = "governance", years = "2 years" }
        [keys.a]
        expires = "Tue, 31 Jan 2090 12:00:00 GMT"
        [keys.b]
        expires = "2090.01.31"
    """
    file = SpecFile("spec", text, Path())
    assert file.problems == []
    (a, b), keys = file.spec.buckets.values(), file.spec.access_keys.values()
    assert (a.chunk_size_bytes, a.quota.size_bytes_max, b.quota.size_bytes_max) == (1 << 19, 3 << 39, 1000 << 20)
    assert (a.default_retention.days, b.default_retention.years) == (56, 2)
    assert (a.lifecycle[0].expire_days, a.lifecycle[1].expire_on) == (365, date(2090, 1, 31))
    assert a.tags == {"size_bytes": "big", "days": "many"}
    assert [key.expires for key in keys] == [datetime(2090, 1, 31, hour, tzinfo=UTC) for hour in (12, 0)]


@pytest.mark.parametrize(("line", "reason"), [
    *((f"keys.a.expires = '{text}'", "a time with its zone") for text in ("30d", "tomorrow", "2090-01-31 12:00")),
    ("keys.a.expires = '2090-01-31 12:00 IST'", "unknown or ambiguous"),
    ("buckets.a.lifecycle = [{ id = 'x', expire_on = '2090-01-31 12:00Z' }]", "midnight UTC"),
    ("buckets.a.lifecycle = [{ id = 'x', expire_on = '0001-01-01 00:00+01:00' }]", "midnight UTC"),
    ("buckets.a.lifecycle = [{ id = 'x', expire_days = '36h' }]", "whole days"),
    ("buckets.a.default_retention = { mode = 'governance', years = '400d' }", "whole years"),
])  # fmt: skip
def test_spec_file_means_the_same_everywhere_and_at_any_time(line, reason) -> None:
    (problem,) = SpecFile("spec", line, Path()).problems
    assert reason in problem.message
