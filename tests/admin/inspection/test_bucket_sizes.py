"""How full buckets are, in the metrics and in `dynafs quota`."""

import asyncio
import itertools
import re
from functools import partial

from dynafs import __version__
from dynafs.client import DynafsClient
from dynafs.core.files.quota import Quota
from tests.support.lost_nodes import request, run, wait_for
from tests.support.waiting import until_equal


async def fill(client):
    for bucket, size_bytes in {"large": 5000, "medium": 1000, "tight": 95}.items():
        await client.put(bucket, "one", bytes(size_bytes))
    await client.set_quota("tight", Quota(size_bytes_max=100, files_max=10))


async def scraped(cluster, metric):
    text = (await request(cluster, "n1", "/metrics"))[1].decode()
    return {label: float(value) for label, value in re.findall(rf'\ndynafs_{metric}{{\w+="([^"]+)".* (\S+)', text)}


async def test_the_fullest_and_the_largest_buckets_have_series_also_with_a_dead_node(cluster, monkeypatch):
    monkeypatch.setattr("dynafs.admin.inspection.bucket_metrics.BUCKETS_MAX", 2)
    monkeypatch.setattr("dynafs.admin.inspection.bucket_metrics.PAGE_BUCKETS", 2)
    monkeypatch.setattr("dynafs.admin.inspection.bucket_metrics.PAUSE_S_MAX", 0)
    sizes = partial(scraped, cluster, "bucket_size_bytes")
    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        await fill(client)
        await until_equal({"tight": 95, "large": 5000}, sizes)
        for metric, value in {"bytes": 100, "objects": 10, "used_ratio": 0.95}.items():
            assert await scraped(cluster, f"bucket_quota_{metric}") == {"tight": value}
        await client.delete("large", "one")
        await client.delete_bucket("large")
        await cluster.stop("n3")
        await client.put("medium", "two", b"x")
    await until_equal({"tight": 95, "medium": 1001}, sizes)
    assert await scraped(cluster, "bucket_objects") == {"tight": 1, "medium": 2}
    assert "large" not in await scraped(cluster, "bucket_requests_total")
    await cluster.stop("n2")
    assert await sizes() == {"tight": 95, "medium": 1001}
    assert await scraped(cluster, "build_info") == {__version__: 1}


async def test_quota_lists_the_fullest_or_the_growing_first(cluster):
    async def write():
        for number in itertools.count():
            await client.put("medium", str(number), b"x")
            await asyncio.sleep(0.05)

    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        await fill(client)
        await wait_for(cluster, "quota", "used tight 95 B 1 100 B, 10 objects 95% large 4.9 KiB 1 none - medium")
        writer = asyncio.create_task(write())
        try:
            await wait_for(cluster, "quota --growth 0.3s", r"growth medium .* \+(\d+) B, \+\1 objects? tight")
        finally:
            writer.cancel()
            await asyncio.wait([writer])
    assert "name its bucket" in await run(cluster, "quota --size 1GiB", code=2)
    assert "1h" in await run(cluster, "quota --growth 2d", code=2)
