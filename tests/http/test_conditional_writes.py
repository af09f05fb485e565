"""Conditional writes on real nodes: If-Match and If-None-Match on PUT, DELETE and the parts of forms."""

import asyncio
import os

import pytest
from aiohttp import ClientSession

from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.errors import ServerRefused
from dynafs.local.storage.index.stored import stored_record
from tests.support.local_cluster import shares_cluster

CREATE = {"If-None-Match": "*"}


async def write(session: ClientSession, method: str, url: str, data: bytes | None, **headers: str) -> tuple[int, str]:
    """Return the status, and the ETag or the error code."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    async with session.request(method, url, data=data, headers=named) as response:
        if response.status >= 400:
            return response.status, (await response.json())["error"]["code"]
        return response.status, response.headers.get("ETag", "")


@shares_cluster
@pytest.mark.parametrize("size_bytes", [5, 200_000, (4 << 20) + 5], ids=["inline", "one chunk", "chunks"])
async def test_write_happens_only_if_the_condition_holds(
    cluster, own_bucket, session: ClientSession, size_bytes: int
) -> None:
    """412 leaves the file as it is, through every node and for every size."""
    url, other = cluster.file_url(f"{own_bucket}/f"), cluster.file_url(f"{own_bucket}/f", "n2")
    first, second = os.urandom(size_bytes), os.urandom(size_bytes)
    assert await write(session, "PUT", url, first, If_Match="*") == (412, "precondition_failed")
    status, etag = await write(session, "PUT", url, first, If_None_Match="*")
    assert status == 201
    assert await write(session, "PUT", other, second, If_None_Match="*") == (412, "precondition_failed")
    assert await write(session, "PUT", other, second, If_Match='"other"') == (412, "precondition_failed")
    assert await write(session, "PUT", other, second, If_Match=f"W/{etag}") == (412, "precondition_failed")
    assert await write(session, "PUT", other, second, If_None_Match=f'"x", W/{etag}') == (412, "precondition_failed")
    async with session.get(other) as response:
        assert await response.read() == first
    status, newer = await write(session, "PUT", other, second, If_Match=f'"x", {etag}')
    assert status == 201
    async with session.get(url) as response:
        assert (await response.read(), response.headers["ETag"]) == (second, newer)
    assert await write(session, "DELETE", url, None, If_Match=etag) == (412, "precondition_failed")
    assert (await write(session, "DELETE", url, None, If_Match=newer))[0] == 204
    assert await write(session, "DELETE", url, None, If_None_Match="*") == (404, "not_found")
    assert (await write(session, "PUT", other, first, If_None_Match="*"))[0] == 201


@shares_cluster
@pytest.mark.parametrize("value", ["abc", '*, "a"', '"a', '"a" "b"'])
async def test_malformed_condition_writes_nothing(cluster, own_bucket, session: ClientSession, value: str) -> None:
    """An ETag without quotes would match nothing, so that If-None-Match would always hold."""
    url = cluster.file_url(f"{own_bucket}/f")
    for name in ("If_Match", "If_None_Match"):
        assert await write(session, "PUT", url, b"x", **{name: value}) == (400, "request_invalid")
    async with session.get(url) as response:
        assert response.status == 404


@shares_cluster
async def test_one_client_of_many_creates_a_file(cluster, own_bucket, session: ClientSession) -> None:
    """Clients race for a file through all nodes; one of them gets it, and all see whose it is."""
    urls = [cluster.file_url(f"{own_bucket}/lock", node) for node in cluster.http_ports]
    for race in range(3):
        tries = [write(session, "PUT", urls[i % 3], b"%d" % i, If_None_Match="*") for i in range(12)]
        statuses = [status for status, _ in await asyncio.gather(*tries)]
        assert sorted(statuses) == [201] + [412] * 11, race
        async with session.get(urls[race]) as response:
            assert await response.read() == b"%d" % statuses.index(201)
        assert (await write(session, "DELETE", urls[0], None))[0] == 204


@shares_cluster
async def test_counter_loses_no_increment(cluster, own_bucket) -> None:
    """Clients that replace only what they have read count to the right number, with blind writes of others beside."""

    async def count_up(client: DynafsClient) -> None:
        for _ in range(8):
            while True:
                async with client.open(own_bucket, "counter") as file:
                    value, etag = int(b"".join([piece async for piece in file.pieces()])), file.etag
                try:
                    await client.put(own_bucket, "counter", b"%d" % (value + 1), if_match=etag)
                    break
                except ServerRefused as error:
                    if error.remote_code != "precondition_failed":
                        raise

    async with DynafsClient(cluster.url()) as first, DynafsClient(cluster.url("n3")) as second:
        await first.put(own_bucket, "counter", b"0", is_new=True)
        await asyncio.gather(*(count_up(client) for client in (first, second, first, second)))
        assert await first.get(own_bucket, "counter") == b"32"


@shares_cluster
async def test_available_bucket_has_no_conditions(cluster, own_bucket, session: ClientSession) -> None:
    """Its nodes may hold different versions, so no answer would be certain."""
    async with session.put(f"{cluster.url()}/v1/buckets/{own_bucket}", json={"consistency": "available"}) as response:
        assert response.status == 201
    url = cluster.file_url(f"{own_bucket}/f")
    for size_bytes in (1, 200_000):
        assert await write(session, "PUT", url, bytes(size_bytes), If_None_Match="*") == (501, "not_supported")
    assert await write(session, "DELETE", url, None, If_Match="*") == (501, "not_supported")


@shares_cluster
async def test_copy_replaces_only_what_the_condition_allows(cluster, own_bucket, session: ClientSession) -> None:
    """The condition is about the target. The copy of a conditional write does not inherit its history."""
    names = {"from_bucket": own_bucket, "from_path": "source", "to_bucket": own_bucket, "to_path": "target"}
    source, target = cluster.file_url(f"{own_bucket}/source"), cluster.file_url(f"{own_bucket}/target")
    for contents in (b"1", b"2"):
        await write(session, "DELETE", source, None)
        assert (await write(session, "PUT", source, contents, If_None_Match="*"))[0] == 201
    for status in (201, 412):
        async with session.post(f"{cluster.url()}/v1/copies", json=names, headers=CREATE) as response:
            assert response.status == status
    async with session.post(f"{cluster.url()}/v1/copies", json=names) as response:
        copy = await response.json()
    key = FileName(own_bucket, "target").key
    for node in copy["stored_on"]:
        assert stored_record(cluster.nodes[node].store.read_record(key)).newest.lineage is None
    assert (await write(session, "PUT", target, b"3", If_Match=f'"{copy["etag"]}"'))[0] == 201
    # A move can change the type on the way.
    move = {**names, "from_path": "target", "to_path": "moved", "is_move": True}
    async with session.post(f"{cluster.url()}/v1/copies", json={**move, "content_type": "text/x-own"}) as response:
        assert response.status == 201
    async with session.get(target) as response:
        assert response.status == 404
