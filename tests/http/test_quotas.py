"""Quotas: writes that would make a bucket larger than its limits are rejected, all others never."""

import asyncio
import json

import pytest
from aiohttp import ClientSession, FormData

from dynafs.api.buckets import NewBucket
from dynafs.client import DynafsClient
from dynafs.core.files.quota import Quota
from dynafs.errors import ServerRefused
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import LocalCluster, shares_cluster
from tests.support.waiting import until_equal

KIB = 1 << 10


async def until_held(client: DynafsClient, bucket: str, files: int, size_bytes: int) -> None:
    """Wait until the nodes that count have stored the last write."""

    async def held() -> tuple[int | None, int | None]:
        found = await client.bucket(bucket)
        return found.files, found.size_bytes

    await until_equal((files, size_bytes), held)


async def refused(session: ClientSession, method: str, url: str, **options: object) -> dict[str, object]:
    """Return the error of a request that exceeds a quota."""
    async with session.request(method, url, **options) as response:
        found = (await response.json())["error"]
        assert (response.status, found["code"]) == (403, "quota_exceeded"), found
        return found


@shares_cluster
async def test_only_growth_beyond_the_quota_is_refused(cluster: LocalCluster, session: ClientSession) -> None:
    """Bodies of known and unknown size, forms and copies; through the node that set the quota."""
    url = cluster.file_url("full/")
    async with DynafsClient(cluster.url()) as client:
        await client.put("full", "a", bytes(600 * KIB))
        await client.put("full", "b", bytes(100 * KIB))
        found = await client.set_quota("full", Quota(size_bytes_max=1000 * KIB, files_max=3))
        assert found.quota == Quota(size_bytes_max=1000 * KIB, files_max=3)
        await until_held(client, "full", 2, 700 * KIB)
        error = await refused(session, "PUT", f"{url}c", data=bytes(301 * KIB))
        assert (error["size_bytes"], error["size_bytes_max"]) == (700 * KIB, 1000 * KIB)

        async def chunked():
            for _ in range(301):
                yield bytes(KIB)

        await refused(session, "PUT", f"{url}c", data=chunked())
        form = FormData()
        form.add_field("file", bytes(301 * KIB), filename="c")
        await refused(session, "POST", cluster.file_url("full"), data=form)
        copy = {"from_bucket": "full", "from_path": "a", "to_bucket": "full", "to_path": "c"}
        await refused(session, "POST", f"{cluster.url()}/v1/copies", json=copy)
        await client.put("full", "c", bytes(300 * KIB))
        await until_held(client, "full", 3, 1000 * KIB)
        assert (await refused(session, "PUT", f"{url}d", data=b""))["files"] == 3
        # The bucket is full: what does not make it larger still works.
        await client.put("full", "a", bytes(600 * KIB))
        await client.move("full", "a", "full", "renamed")
        await client.put("full", "renamed", bytes(500 * KIB))
        await until_held(client, "full", 3, 900 * KIB)
        await client.delete("full", "b")
        await until_held(client, "full", 2, 800 * KIB)
        await client.put("full", "d", bytes(200 * KIB))
        await client.set_quota("full", Quota())
        await client.put("full", "e", bytes(301 * KIB))


@shares_cluster
async def test_uploads_in_parts_count(cluster: LocalCluster, session: ClientSession) -> None:
    """A part that is too large alone is refused at once, and the whole when it is completed; it can be completed after
    the quota was raised."""
    base = f"{cluster.url()}/v1/uploads"
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("parts", NewBucket(chunk_size_bytes=64 * KIB))
        await client.set_quota("parts", Quota(size_bytes_max=100 * KIB))
        async with session.post(base, json={"bucket": "parts", "path": "film", "content_type": "a/b"}) as response:
            upload = (await response.json())["id"]
        await refused(session, "PUT", f"{base}/{upload}/parts/1", data=bytes(128 * KIB))
        for number in (1, 2):
            async with session.put(f"{base}/{upload}/parts/{number}", data=bytes(64 * KIB)) as response:
                assert response.status == 201
        await refused(session, "POST", f"{base}/{upload}/complete")
        await client.set_quota("parts", Quota(size_bytes_max=128 * KIB))
        async with session.post(f"{base}/{upload}/complete") as response:
            assert response.status == 201


async def test_many_writers_at_several_nodes_are_stopped(cluster: LocalCluster) -> None:
    """Goal: the bounds that the documentation names. Method: 8 writers at three nodes, until all are refused. Every
    write waits for all owners, so that none of them counts late."""
    writers, files_max = 8, 60

    async def write(number: int) -> None:
        async with DynafsClient(cluster.url(cluster.names[number % 3]), is_ring_aware=False) as own:
            for turn in range(files_max):
                await own.put("busy", f"{number}/{turn}", b"x")

    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("busy", NewBucket(w=3))
        await client.set_quota("busy", Quota(files_max=files_max))
        for one in await asyncio.gather(*map(write, range(writers)), return_exceptions=True):
            assert isinstance(one, ServerRefused), one
            assert one.remote_code == "quota_exceeded"
        found = [one async for one in client.list("busy")]
    assert files_max <= len(found) <= 2 * files_max + writers


@shares_cluster
async def test_concurrent_versions_count(cluster: LocalCluster) -> None:
    """In a bucket that keeps them, a write that replaces none makes it larger."""
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("both", NewBucket(consistency="available", conflict="keep-both"))
        await client.put("both", "x", b"1" * 60)
        await client.set_quota("both", Quota(size_bytes_max=100))
        await until_held(client, "both", 1, 60)
        with pytest.raises(ServerRefused, match="may hold 100 bytes"):
            await client.put("both", "x", b"2" * 60)


@shares_cluster
async def test_command_shows_and_changes_limits(cluster: LocalCluster) -> None:
    """One limit at a time."""
    url = cluster.url()
    async with DynafsClient(url) as client:
        await client.make_bucket("photos")
    assert (await dynafs("quota", "photos", "--size", "2TiB", url=url))[0] == 0
    code, out, err = await dynafs("quota", "photos", "--files", "1000", url=url)
    assert (code, out) == (0, "objects  0  (at most 1,000)\nsize     0 B  (at most 2.0 TiB)\n"), err
    _, out, _ = await dynafs("quota", "photos", "--size", "none", "--json", url=url)
    assert json.loads(out)["quota"] == {"files_max": 1000, "size_bytes_max": None}
    assert (await dynafs("quota", "photos", "--files", "many", url=url))[0] == 2
    assert (await dynafs("quota", "none", "--files", "1", url=url))[0] == 1


async def test_size_may_be_text(make_cluster, session: ClientSession) -> None:
    """In the command's spellings, so that the console needs no parser. A wrong one leaves the quota as it is."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.launch("n1")
    url = f"{cluster.url()}/v1/buckets/typed"
    (await session.put(url, json={})).release()
    for size, status in (("1.5 TB", 200), ("plenty", 400), ("", 400), ("-1", 400), ("9999 PiB", 400)):
        async with session.put(f"{url}/quota", params={"size": size}, json={}) as response:
            assert response.status == status, size
    async with session.put(f"{url}/quota?size=1G", json={"size_bytes_max": 1}) as response:
        assert response.status == 400
    async with session.get(url) as response:
        assert (await response.json())["quota"] == {"files_max": None, "size_bytes_max": 3 << 39}
