"""A node with old objects, for commands that set rules which would delete them."""

import time

import pytest

from dynafs.client import DynafsClient
from dynafs.core.files.lifecycle import DAY_MS, Lifecycle, LifecycleRule
from dynafs.system import SystemClock
from tests.support.cli.in_process import dynafs
from tests.support.waiting import until

SPEC = "[[buckets.logs.lifecycle]]\nexpire_days = 3\n"


@pytest.fixture
async def client(make_cluster, monkeypatch, tmp_path):
    """Return the client of a node with objects of 20 days: two in `logs`, and one of two versions in `work`."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "spec.toml").write_text(SPEC)
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.launch("n1")
    async with DynafsClient(cluster.url()) as opened:
        await opened.make_bucket("work")
        await opened.set_versioning("work", "enabled")
        for bucket, path in (("logs", "a"), ("logs", "b"), ("work", "a"), ("work", "a")):
            await opened.put(bucket, path, b"one")
        await opened.set_lifecycle("logs", Lifecycle((LifecycleRule(id="rule-1", expire_days=30),)))
        uptime_s = SystemClock.uptime_s
        monkeypatch.setattr(SystemClock, "wall_ms", lambda _: time.time_ns() // 1_000_000 + 20 * DAY_MS)
        monkeypatch.setattr(SystemClock, "uptime_s", lambda clock: uptime_s(clock) + 20 * DAY_MS / 1000)
        yield opened


async def said(client, line, code=0):
    found, out, err = await dynafs(*line.split(" "), url=client.url)
    assert found == code, err
    return " ".join((out + err).split())


async def until_left(client, bucket, wanted):
    async def is_so():
        return [one.path async for one in client.list_versions(bucket)] == wanted

    await until(is_so)
