"""Concurrent versions of a file, in the client and the command."""

from pathlib import Path

import pytest
import pytest_asyncio

from dynafs.client import DynafsClient
from dynafs.errors import ServerRefused, SiblingsFound
from tests.support.cli.own_process import dynafs
from tests.support.local_cluster import shares_cluster


@pytest_asyncio.fixture(loop_scope="module")
async def url(cluster, own_bucket, session) -> str:
    """Return the URL of a cluster with two versions of `f` in the test's bucket."""
    policy = {"consistency": "available", "conflict": "keep-both"}
    async with session.put(f"{cluster.url()}/v1/buckets/{own_bucket}", json=policy) as response:
        assert response.status == 201
    for name, contents in (("n1", b"one"), ("n2", b"three")):
        async with DynafsClient(cluster.url(name)) as client:
            await client.put(own_bucket, "f", contents)
    return cluster.url()


@shares_cluster
async def test_client_lists_reads_and_replaces_versions(url: str, own_bucket) -> None:
    """A read raises an error that lists them; each can be read; a write with their context replaces all."""
    async with DynafsClient(url) as client:
        with pytest.raises(SiblingsFound, match="2 concurrent versions") as caught:
            await client.get(own_bucket, "f")
        found = caught.value
        assert {one.size_bytes for one in found.versions} == {3, 5}
        assert all(stamp in found.message for stamp in found.stamps)
        assert {await client.get(own_bucket, "f", version=stamp) for stamp in found.stamps} == {b"one", b"three"}
        with pytest.raises(ServerRefused, match="version not found"):
            await client.get(own_bucket, "f", version="none")
        async with client.open(own_bucket, "f", version=found.stamps[0]) as file:
            assert (file.version, file.context) == (found.stamps[0], found.context)
        await client.put(own_bucket, "f", b"merged", context=found.context)
        assert await client.get(own_bucket, "f") == b"merged"
        assert (await client.stat(own_bucket, "f")).siblings == []


@shares_cluster
async def test_command_lists_reads_and_replaces_versions(url: str, own_bucket, tmp_path: Path) -> None:
    """`get` writes nothing and prints what to do next; `ls` and `stat` show that there are several."""
    target = tmp_path / "f"
    code, _, err = await dynafs("get", f"{own_bucket}/f", target, url=url)
    assert (code, target.exists()) == (1, False)
    assert f"{own_bucket}/f has 2 concurrent versions" in err
    rows = [line.split() for line in err.splitlines() if line.endswith(" B")]
    context = err.split("--context ")[1].strip()
    assert {" ".join(row[1:]) for row in rows} == {"3 B", "5 B"}
    for row in rows:
        assert (await dynafs("get", f"{own_bucket}/f", target, "--version", row[0], url=url))[0] == 0
        assert len(target.read_bytes()) == int(row[1])
    code, out, err = await dynafs("stat", f"{own_bucket}/f", url=url)
    assert (code, "sibling " in out, "2 concurrent versions" in out) == (0, True, True)
    assert (await dynafs("put", target, f"{own_bucket}/f", "--context", context, url=url))[0] == 0
    assert (await dynafs("get", f"{own_bucket}/f", "-", url=url))[1] == target.read_text()


@shares_cluster
async def test_listings_count_versions(url: str, own_bucket) -> None:
    """Listings show how many there are, until a write replaces them."""
    async with DynafsClient(url) as client:
        assert [(row.path, row.siblings) async for row in client.list(own_bucket)] == [("f", 1)]
        assert (await dynafs("ls", own_bucket, url=url))[1].split() == ["2", "versions", "f"]
        with pytest.raises(SiblingsFound) as caught:
            await client.get(own_bucket, "f")
        await client.put(own_bucket, "f", b"merged", context=caught.value.context)
        assert [(row.path, row.siblings) async for row in client.list(own_bucket)] == [("f", 0)]
        assert (await dynafs("ls", own_bucket, url=url))[1].split() == ["6", "B", "f"]
