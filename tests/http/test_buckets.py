"""Buckets: their sizes in the API and on the command line."""

import json

from aiohttp import ClientSession

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import LocalCluster
from tests.support.waiting import until_equal

SIZES = {"empty": (0, 0), "films": (1, 200_000), "photos": (3, 600)}


async def make_buckets(cluster: LocalCluster) -> None:
    """Any owner may be the one that counts a file, so each write waits for all."""
    async with DynafsClient(cluster.url()) as client:
        await client.make_bucket("empty")
        for name in ("a", "b", "c/d", "gone"):
            await client.put("photos", name, bytes(200), w=cluster.n)
        await client.delete("photos", "gone")
        await client.put("films", "long", bytes(10), w=cluster.n)
        await client.put("films", "long", bytes(200_000), w=cluster.n)


async def test_buckets_are_shown_with_their_sizes(cluster: LocalCluster, session: ClientSession) -> None:
    """On one page and on several, alone, and through every node."""
    await make_buckets(cluster)

    async def pages(name: str, limit: int) -> dict[str, tuple[int, int]]:
        found, query = {}, {"limit": str(limit)}
        while True:
            async with session.get(f"{cluster.url(name)}/v1/buckets", params=query) as response:
                page = await response.json()
            assert len(page["buckets"]) <= limit
            found |= {one["bucket"]: (one["files"], one["size_bytes"]) for one in page["buckets"]}
            if page["cursor"] is None:
                return found
            query["cursor"] = page["cursor"]

    for name in cluster.names:
        for limit in (1, 100):
            await until_equal(SIZES, lambda name=name, limit=limit: pages(name, limit))
        async with session.get(f"{cluster.url(name)}/v1/buckets/photos") as response:
            assert (await response.json())["size_bytes"] == 600
    assert await _public_rights(cluster, session) == {"empty": [], "films": ["get"], "photos": ["get", "list", "read"]}
    async with session.get(f"{cluster.url()}/v1/buckets/none") as response:
        assert response.status == 404


async def _public_rights(cluster: LocalCluster, session: ClientSession) -> dict[str, list[str]]:
    """Return what everyone may do in each bucket, after some grants."""
    for bucket, right in (("film*", "get"), ("photos", "read")):
        grant = {"bucket": bucket, "rights": [right]}
        async with session.post(f"{cluster.url()}/v1/keys/anonymous/allow", json=grant) as response:
            assert response.status == 200
    async with session.get(f"{cluster.url()}/v1/buckets") as response:
        return {one["bucket"]: one["public"] for one in (await response.json())["buckets"]}


async def test_command_shows_sizes_without_listing_files(cluster: LocalCluster) -> None:
    """`ls`, `du` and `du -s` of buckets, `du -s` of a folder."""
    url = cluster.url()
    await make_buckets(cluster)

    async def usage(*arguments: str) -> dict[str, tuple[int, int]]:
        code, out, err = await dynafs("du", *arguments, "--json", url=url)
        assert code == 0, err
        return {one["name"]: (one["files"], one["size_bytes"]) for one in json.loads(out)}

    await until_equal({f"{name}/": size for name, size in SIZES.items()}, usage)
    assert await usage("-s", "photos") == {"photos/": SIZES["photos"]}
    assert await usage("-s", "photos/c") == {"photos/c": (1, 200)}
    _, out, _ = await dynafs("ls", url=url)
    assert [line.split() for line in out.splitlines()] == [
        ["0", "B", "empty/"],
        ["195.3", "KiB", "films/"],
        ["600", "B", "photos/"],
    ]


async def test_sizes_are_unknown_while_no_owner_of_some_files_is_up(make_cluster, session: ClientSession) -> None:
    """Policies are still shown."""
    cluster = make_cluster(count=3, n=1, r=1, w=1)
    await cluster.start()
    await make_buckets(cluster)
    async with DynafsClient(cluster.url()) as client:
        known = await client.bucket("photos")
        assert known.files is not None
        await cluster.stop("n2", "n3")
        found = await client.bucket("photos")
    assert (found.policy, found.files, found.size_bytes) == (known.policy, None, None)


async def test_a_bucket_has_up_to_100_rules(cluster, session: ClientSession) -> None:
    """They are longer than most JSON bodies may be."""
    rules = [{"id": f"rule {number}", "prefix": f"folder {number}/", "expire_days": 1} for number in range(100)]
    async with session.put(f"{cluster.url()}/v1/buckets/ruled") as response:
        assert response.status == 201
    async with session.put(f"{cluster.url()}/v1/buckets/ruled/lifecycle", json={"rules": rules}) as response:
        assert response.status == 200, await response.text()
        assert len((await response.json())["lifecycle"]["rules"]) == 100
