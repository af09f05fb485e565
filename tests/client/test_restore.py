"""A restore outlives its node, and failures of single files."""

import asyncio

import pytest

from dynafs.api.times import iso_time
from dynafs.client import DynafsClient
from dynafs.errors import Overloaded
from tests.support.history import current, moment

BEFORE, DAMAGED = dict.fromkeys("abc", b"old"), dict.fromkeys("abc", b"new")


@pytest.fixture
async def then(cluster, monkeypatch) -> str:
    """Return the time before the files of the bucket `demo` were overwritten."""
    monkeypatch.setattr("dynafs.client.requests.retries.PAUSES_S", (0.05,) * 400)
    monkeypatch.setattr("dynafs.objects.gateway.history.RESTORED_FILES_MAX", 2)
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("demo")
        await client.set_versioning("demo", "enabled")
        await asyncio.gather(*(client.put("demo", *file) for file in BEFORE.items()))
        found = await moment()
        await asyncio.gather(*(client.put("demo", *file) for file in DAMAGED.items()))
    return found


async def test_restore_goes_on_at_another_node(cluster, then) -> None:
    loop, url = asyncio.get_running_loop(), cluster.url("n1")

    def stop_node(_) -> None:
        asyncio.run_coroutine_threadsafe(cluster.stop("n1"), loop).result()

    async def restore():
        async with DynafsClient(url) as operator:
            made = await operator.make_key("writer", grants={"demo": ("read", "write")})
        async with DynafsClient(url, f"{made.key.id}.{made.secret}") as client:
            return await client.restore("demo", at=then, on_begin=stop_node)

    report = await asyncio.to_thread(asyncio.run, restore())
    async with DynafsClient(cluster.url("n2")) as client:
        assert (report.counts["restored"], await current(client, "demo")) == (3, BEFORE)
        await client.restore("demo", at=iso_time(report.started_unix_ms))
        assert await current(client, "demo") == DAMAGED


async def test_file_that_fails_temporarily_is_retried_and_counted_once(cluster, then, monkeypatch) -> None:
    gateway, failing = cluster.nodes["n1"].services.gateway, {"b"}
    copy = gateway.copy

    async def overloaded_once(source, *rest):
        if source.name.path in failing:
            failing.clear()
            raise Overloaded("too many requests")
        return await copy(source, *rest)

    monkeypatch.setattr(gateway, "copy", overloaded_once)
    monkeypatch.setattr("dynafs.objects.gateway.restore.RETRY_PAUSES_S", ())
    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        report = await client.restore("demo", at=then)
        assert {action: count for action, count in report.counts.items() if count} == {"restored": 3}
        assert (failing, await current(client, "demo")) == (set(), BEFORE)


async def test_restore_and_its_undo_through_a_node_with_a_wrong_clock(cluster, then, monkeypatch) -> None:
    clock = cluster.nodes["n1"].services.clock
    wall_ms = clock.wall_ms
    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        for offset_ms in (-3_600_000, 3_600_000):
            monkeypatch.setattr(clock, "wall_ms", lambda offset_ms=offset_ms: wall_ms() + offset_ms)
            report = await client.restore("demo", at=then)
            assert await current(client, "demo") == BEFORE
            await client.restore("demo", at=iso_time(report.started_unix_ms))
            assert await current(client, "demo") == DAMAGED
