"""Listings compared with a model: random files, deletes, prefixes, delimiters and page sizes, after one node was
down."""

import itertools
import random

import pytest
from aiohttp import ClientSession

from dynafs.core.causality import Stamp
from dynafs.core.files import FileName, Record, Version, VersionKind
from dynafs.core.wire.messages.records import StoreRecord
from dynafs.core.wire.records import encode_record
from dynafs.errors import PeerRefused
from tests.support.local_cluster import REQUEST_S, shares_cluster

ALPHABET = ["a", "b", "/", "é", "\U0010ffff"]


def expected(paths: list[str], prefix: str, delimiter: str) -> tuple[list[str], list[str]]:
    files, prefixes = [], {}
    for path in sorted((p for p in paths if p.startswith(prefix)), key=str.encode):
        cut = path.find(delimiter, len(prefix)) if delimiter else -1
        if cut < 0:
            files.append(path)
        else:
            prefixes[path[: cut + 1]] = None
    return files, list(prefixes)


async def list_all(
    session, cluster, bucket: str, node: str, prefix: str, delimiter: str, limit: int
) -> tuple[list[str], list[str]]:
    files, prefixes, query = [], [], {"prefix": prefix, "delimiter": delimiter, "limit": str(limit)}
    for _ in range(200):
        async with session.get(cluster.file_url(bucket, node), params=query) as response:
            page = await response.json()
            assert response.status == 200, page
        assert len(page["files"]) + len(page["prefixes"]) <= limit
        files += [row["path"] for row in page["files"]]
        prefixes += page["prefixes"]
        if page["cursor"] is None:
            return files, prefixes
        query["cursor"] = page["cursor"]
    raise AssertionError("the listing does not end")


async def test_listing_equals_the_model(cluster, session: ClientSession, rng: random.Random) -> None:
    """Every node lists each acknowledged file once and in order, and no deleted one, whatever the page size."""
    alive: dict[str, None] = {}

    async def change(names: list[str], count: int) -> None:
        for _ in range(count):
            node = rng.choice(names)
            if alive and rng.random() < 0.4:
                path = rng.choice(list(alive))
                async with session.delete(cluster.file_url("demo/", node) + path) as response:
                    assert response.status == 204
                del alive[path]
            else:
                path = "".join(rng.choices(ALPHABET, k=rng.randint(1, 5)))
                async with session.put(cluster.file_url("demo/", node) + path, data=b"") as response:
                    assert response.status == 201
                alive[path] = None

    await change(cluster.names, 40)
    await cluster.stop("n2")
    await change(["n1", "n3"], 40)
    await cluster.start("n2", timeouts={"request_s": REQUEST_S})
    for _ in range(30):
        prefix = "".join(rng.choices(ALPHABET, k=rng.randint(0, 2)))
        delimiter, limit = rng.choice(["", "/", "a"]), rng.choice([1, 2, 7, 1000])
        found = await list_all(session, cluster, "demo", rng.choice(cluster.names), prefix, delimiter, limit)
        assert found == expected(list(alive), prefix, delimiter), (prefix, delimiter, limit)


@shares_cluster
async def test_listing_of_equal_replicas_equals_the_model(
    cluster, own_bucket, session: ClientSession, rng: random.Random
) -> None:
    """Pages that all nodes send alike are not merged, and end and continue at the same places."""
    paths = list({"".join(rng.choices(ALPHABET, k=rng.randint(1, 4))): None for _ in range(25)})
    for path in ["a/a", "a/b", "b/a", *paths]:
        async with session.put(cluster.file_url(f"{own_bucket}/") + path, data=b"", params={"w": "3"}) as response:
            assert response.status == 201
    for prefix, delimiter, limit in itertools.product(["", "a"], ["", "/"], [1, 3, 1000]):
        found = await list_all(session, cluster, own_bucket, "n1", prefix, delimiter, limit)
        assert found == expected(list({"a/a", "a/b", "b/a", *paths}), prefix, delimiter), (prefix, delimiter, limit)


async def test_single_node_shows_and_resolves_siblings(make_cluster, session: ClientSession) -> None:
    """It merges no replies, but a row with concurrent versions still has to be resolved."""
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.start()
    async with session.put(f"{cluster.url()}/v1/buckets/demo", json={"consistency": "available"}) as response:
        assert response.status == 201

    def file(time: int, *, keeps_both: bool) -> Version:
        return Version(Stamp(time, f"a{time}"), VersionKind.FILE, etag=str(time), inline=b"", keeps_both=keeps_both)

    deleted = [file(1, keeps_both=False), Version(Stamp(2, "b"), VersionKind.TOMBSTONE)]
    held = {"both": [file(1, keeps_both=True), file(2, keeps_both=True)], "gone/a": deleted, "one/a": deleted[:1]}
    for path, versions in held.items():
        await cluster.nodes["n1"].store.put_record(FileName("demo", path).key, encode_record(Record.of({}, versions)))
    async with session.get(cluster.file_url("demo"), params={"prefix": "both"}) as response:
        assert [(one["etag"], one["siblings"]) for one in (await response.json())["files"]] == [("2", 1)]
    assert await list_all(session, cluster, "demo", "n1", "gone", "/", 10) == ([], [])
    assert await list_all(session, cluster, "demo", "n1", "", "/", 1) == (["both"], ["one/"])


@shares_cluster
async def test_listing_matches_the_metadata_of_each_file(cluster, own_bucket, session: ClientSession) -> None:
    """In every field, with and without user metadata and headers."""
    headers = {"X-Meta-Color": "red", "Cache-Control": "no-cache", "Content-Type": "text/plain"}
    for path, sent in (("a", headers), ("b", {})):
        async with session.put(cluster.file_url(f"{own_bucket}/{path}"), data=b"contents", headers=sent) as response:
            assert response.status == 201
    async with session.get(cluster.file_url(own_bucket, "n2")) as response:
        rows = (await response.json())["files"]
    assert [row["path"] for row in rows] == ["a", "b"]
    for row in rows:
        async with session.get(f"{cluster.url('n3')}/v1/metadata/{own_bucket}/{row['path']}") as response:
            shown = await response.json()
        version = {name: shown[name] for name in row if name != "siblings"}
        assert row == {**version, "siblings": 0}
    assert rows[0]["metadata"] == {"color": "red"}
    assert rows[0]["headers"] == {"Cache-Control": "no-cache"}


async def test_buckets_can_have_their_own_policy(cluster, session: ClientSession) -> None:
    """The policy applies to the bucket's files, and creating it again changes nothing. All buckets are listed."""
    url = f"{cluster.url()}/v1/buckets/wide"
    async with session.put(url, json={"w": 3, "r": 1, "chunk_size_bytes": 65536}) as response:
        assert response.status == 201
    async with session.put(url, json={"w": 2}) as response:
        assert (response.status, (await response.json())["error"]["code"]) == (409, "bucket_exists")
    for policy, status in (
        ({"w": 1, "r": 1}, 409),
        ({"w": 9}, 409),
        ({"chunk_size_bytes": 5}, 400),
        ({"color": "red"}, 400),
        ([1], 400),
    ):
        async with session.put(f"{cluster.url()}/v1/buckets/other", json=policy) as response:
            assert response.status == status, await response.text()
    async with session.put(cluster.file_url("wide/f"), data=bytes(200_000)) as response:
        assert len((await response.json())["stored_on"]) == 3
    async with session.get(f"{cluster.url('n2')}/v1/metadata/wide/f") as response:
        assert (await response.json())["chunk_count"] == 4
    async with session.put(cluster.file_url("plain/f"), data=b"x") as response:
        assert response.status == 201
    async with session.get(f"{cluster.url('n3')}/v1/files") as response:
        assert (await response.json())["buckets"] == ["plain", "wide"]
    await cluster.stop("n3")
    async with session.put(cluster.file_url("wide/g"), data=b"x") as response:
        assert (response.status, (await response.json())["error"]["code"]) == (503, "write_quorum_lost")
    async with session.get(cluster.file_url("wide/f")) as response:
        assert (response.status, await response.read()) == (200, bytes(200_000))


@shares_cluster
@pytest.mark.parametrize("key", [b"demo\0\xfe\xfe", b"\0\xfe", b"demo", b"demo\0a\0b", b"a/b\0c"])
async def test_record_with_an_invalid_key_is_rejected(cluster, own_bucket, session: ClientSession, key: bytes) -> None:
    """The peer that sent it gets name_invalid, and listings still work."""
    async with session.put(cluster.file_url(f"{own_bucket}/f?w=3"), data=b"x") as response:
        assert response.status == 201
    data = cluster.nodes["n1"].store.read_record(FileName(own_bucket, "f").key)
    key = key.replace(b"demo", own_bucket.encode())
    with pytest.raises(PeerRefused) as caught:
        await cluster.nodes["n1"].pool.call("n2", StoreRecord(key), data, timeout_s=60)
    assert caught.value.remote_code == "name_invalid"
    for url in (f"{cluster.url('n2')}/v1/files", f"{cluster.url('n2')}/v1/files/{own_bucket}"):
        async with session.get(url) as response:
            assert response.status == 200
