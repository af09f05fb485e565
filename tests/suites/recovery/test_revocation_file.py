"""The file `revoked-keys` keeps every revocation that matters, and regular probes do not let it grow."""

import shutil
import time
from types import SimpleNamespace

import pytest

from dynafs.client import DynafsClient
from dynafs.local.storage import revocations
from tests.support.cli.in_process import dynafs
from tests.support.clocks import set_wall_clocks
from tests.support.recovery.slips import swap

DAY_S = 86_400


def probe_id(number):
    return f"dynafs-probe-6b000000-0123abcd-1f-{number:06x}"


def set_day(monkeypatch, day):
    set_wall_clocks(monkeypatch, 1000 * day * DAY_S)
    monkeypatch.setattr(revocations, "time", SimpleNamespace(time=lambda: time.time() + day * DAY_S))


def line_count(cluster):
    return len((cluster.path / "n1/revoked-keys").read_bytes().split())


@pytest.fixture
async def cluster(make_cluster):
    made = make_cluster(count=1, n=1, r=1, w=1, storage={"checkpoint_interval_s": 0})
    await made.start()
    return made


async def test_start_forgets_the_probes_of_earlier_days(cluster, monkeypatch):
    await dynafs("status", "--probe", url=cluster.url())
    await cluster.stop()
    assert line_count(cluster) == 1
    set_day(monkeypatch, 2)
    await cluster.start()
    assert line_count(cluster) == 0


async def test_running_node_forgets_only_probes_that_have_expired(cluster, monkeypatch):
    ordinary = ["backup-key", "dynafs-probe-of-ours"]
    recent = probe_id(0)
    async with DynafsClient(cluster.url()) as client:
        for key_id in (*ordinary, recent):
            await client.make_key("any", key_id=key_id)
    await cluster.stop()
    old = shutil.copytree(cluster.path / "n1/index", cluster.path / "old")
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        for key_id in ordinary:
            await client.revoke_key(key_id)
        for day in range(1, 20):
            set_day(monkeypatch, day)
            await client.make_key("probe", key_id=probe_id(day))
            await client.revoke_key(probe_id(day))
        await client.revoke_key(recent)
    assert line_count(cluster) < 10
    await cluster.stop()
    await cluster.start()
    await cluster.stop()
    swap(cluster.path / "n1/index", old)
    await cluster.start()
    async with DynafsClient(cluster.url()) as client:
        assert await client.keys() == []
