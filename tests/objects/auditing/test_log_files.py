"""A search reads whatever the files hold, also while they rotate, and knows what they lack."""

import json
import shutil
from datetime import UTC, datetime, timedelta

import pytest

from dynafs.client import DynafsClient
from dynafs.local.observe import audit_file
from dynafs.objects.auditing import log_files, scan

START = datetime(2024, 5, 1, tzinfo=UTC)


def line(second, path, method="DELETE", **fields):
    """Return a line as the first release wrote it."""
    time = f"{START + timedelta(seconds=second):%FT%T}Z"
    entry = {"time": time, "request": "r", "key": "old", "address": "::ffff:10.0.0.7", "method": method, "path": path}
    return json.dumps(entry | {"status": 204, "size_bytes": 0} | fields, separators=(",", ":")).encode() + b"\n"


def names(page):
    return [one.name for match in page.matches for one in match.effects]


@pytest.fixture
def log(tmp_path):
    (tmp_path / "logs").mkdir()
    return tmp_path / "logs/trail"


@pytest.fixture
async def single(make_cluster, log):
    cluster = make_cluster(count=1, n=1, r=1, w=1, audit={"path": str(log), "size_bytes_max": 1024, "files_max": 4})
    await cluster.start()
    return cluster


@pytest.fixture
async def client(single):
    async with DynafsClient(single.url()) as opened:
        yield opened


async def test_lines_of_earlier_releases_are_found_between_damaged_ones(client, log, monkeypatch):
    monkeypatch.setattr(log_files, "BLOCK_SIZE_BYTES", 500)
    move = {"from_bucket": "docs", "from_path": "lake", "to_bucket": "docs", "to_path": "sea", "is_move": True}
    lines = [
        line(0, "/v1/files/docs/%6cake"),
        line(1, "/docs/lake"),
        line(2, "/v1/copies", "POST", details=move),
        line(3, "/v1/deletes/docs", "POST", deleted=[*(f"docs/{number}" for number in range(999)), "docs/lake"]),
        line(4, "/docs", "POST", operation="DeleteObjects", bucket="docs", details={"failed": {"lake": "SlowDown"}}),
    ]
    log.write_bytes(b"".join(lines))
    found = await client.audit("docs", "lake", operation="delete", client="10.0.0.7")
    assert (names(found), found.warnings, found.matches[0].effects[0].error) == (["docs/lake"] * 5, [], "SlowDown")
    some = await client.audit("docs", "lake", since=START + timedelta(seconds=1), until=START + timedelta(seconds=3))
    assert [one.entry.time.second for one in some.matches] == [2, 1]
    for damage in (lines[0][:50], bytes(2000), b"\xff\n", b"[]\n"):
        log.write_bytes(damage.join(lines))
        assert (await client.audit("docs", "lake", operation="delete")).matches == found.matches
        assert "damaged lines" in (await client.audit("films")).warnings[0]


async def test_pages_lose_and_repeat_nothing_while_files_rotate_and_clocks_jump(client, log, monkeypatch):
    monkeypatch.setattr(scan, "STEP_S", 0)
    monkeypatch.setattr(scan, "PIECE_SIZE_BYTES", 300)
    for suffix, first in ((".2", 0), (".1", 20), ("", 40)):
        lines = (line(number // 3 % 4, f"/docs/{number}") for number in range(first, first + 20))
        log.with_suffix(suffix).write_bytes(b"".join(lines))

    async def rotate():
        await client.put("other", "x" * 900, b"")
        assert names(await client.audit("other", limit=1))

    first = await client.audit("docs", limit=7)
    await rotate()
    whole = first.followed_by(await client.audit(cursor=first.cursor))
    assert (names(whole), whole.warnings) == ([f"docs/{number}" for number in range(59, -1, -1)], [])
    for _ in range(3):
        await rotate()
        assert "rotation during the search" in (await client.audit(cursor=first.cursor)).warnings[0]
    assert "do not reach back" in (await client.audit(since=START)).warnings[0]


async def test_dropped_entries_and_times_without_a_log_are_remembered(single, client, log, monkeypatch):
    monkeypatch.setattr(audit_file, "PENDING_SIZE_BYTES_MAX", 690)
    log.parent.rmdir()
    for path in "abc":
        await client.put("docs", path * 200, b"")
    assert "cannot be read" in (await client.audit()).warnings[0]
    log.parent.mkdir()
    for changes in ({"audit": {"enabled": False}}, {}):
        await single.stop()
        await single.start(**changes)
    dropped, off = (await client.audit(operation="write")).warnings
    assert "dropped 2 entries" in dropped
    assert "the log of changes was off between" in off
    assert (await client.audit(since="0s")).warnings == []


async def test_a_crash_is_remembered(single, client):
    await client.put("docs", "a", b"")
    assert (await client.audit()).warnings == []
    data, snapshot = single.path / "n1", single.path / "snapshot"
    shutil.copytree(data, snapshot, ignore=shutil.ignore_patterns("*.sock", "ballast"))
    await single.stop()
    shutil.rmtree(data)
    snapshot.rename(data)
    await single.start()
    [warning] = (await client.audit()).warnings
    assert warning.startswith("n1: crashed or was killed between")


async def test_reads_do_not_fill_a_small_disk(make_cluster, monkeypatch, tmp_path):
    small = shutil.disk_usage(tmp_path)._replace(total=1_000_000)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: small)
    cluster, path = make_cluster(count=1, n=1, r=1, w=1, audit={"reads": True}), "x" * 300
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        await client.put("docs", path, b"")
        for _ in range(15):
            await client.get("docs", path)
            found = await client.audit("docs", path)
    assert sum(one.stat().st_size for one in cluster.path.glob("n1/audit.log.reads*")) in range(5000, 10_000)
    assert sum(one.operation == "PutObject" for one in found.matches) == 1
