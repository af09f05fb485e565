"""The trash through the native API and the Python client, on three real nodes."""

import io
import zipfile

import pytest

from dynafs.api.buckets import NewBucket
from dynafs.api.times import iso_time
from dynafs.client import DynafsClient, Prefix
from tests.support.history import code_of, current, moment
from tests.support.local_cluster import shares_cluster

pytestmark = shares_cluster
LARGE = bytes(range(256)) * 1200


@pytest.fixture(params=["plain", "available", "enabled", "suspended"])
def kind(request):
    return request.param


async def made(client, bucket, kind="plain"):
    await client.make_bucket(bucket, NewBucket(consistency="available", w=3) if kind == "available" else None)
    if kind in ("enabled", "suspended"):
        await client.set_versioning(bucket, "enabled")
    if kind == "suspended":
        await client.set_versioning(bucket, "suspended")
    return bucket


def changed(report):
    return {action: count for action, count in report.counts.items() if count and action != "unchanged"}


async def test_the_past_is_listed_read_and_restored_in_every_kind_of_bucket(cluster, session, own_bucket, kind):
    async with DynafsClient(cluster.url()) as client:
        bucket = await made(client, own_bucket, kind)
        before = {"d/gone": LARGE, "d/replaced": b"old", "same": b"same"}
        for path, contents in before.items():
            await client.put(bucket, path, contents, metadata={"who": path}, content_type="text/x-old")
        then = await moment()
        await client.delete(bucket, "d/gone")
        await client.put(bucket, "d/replaced", b"new")
        await client.put(bucket, "new/one", b"new")
        damaged = await current(client, bucket)

        assert [one.path async for one in client.list(bucket, at=then)] == list(before)
        assert [one async for one in client.list(bucket, "", "/", deleted=True)] == [Prefix("d/")]
        (gone,) = [one async for one in client.list(bucket, deleted=True)]
        assert (gone.path, gone.size_bytes, gone.ended.is_delete) == ("d/gone", len(LARGE), True)
        assert await client.get(bucket, "d/gone", version_id=gone.version_id, trash=True) == LARGE
        assert {path: await client.get(bucket, path, at=then) for path in before} == before
        assert (await client.describe(bucket, "d/gone", at=then)).size_bytes == len(LARGE)
        assert (await client.stat(bucket, "d/gone", at=then)).metadata == {"who": "d/gone"}
        assert await code_of(client.get(bucket, "new/one", at=then)) == "not_found"
        async with session.get(f"{cluster.url()}/v1/archives/{bucket}", params={"at": then}) as response:
            archive = zipfile.ZipFile(io.BytesIO(await response.read()))
        assert {name: archive.read(name) for name in archive.namelist()} == before

        assert changed(await client.restore(bucket, at=then, dry_run=True)) == {"restored": 2, "deleted": 1}
        assert await current(client, bucket) == damaged
        report = await client.restore(bucket, at=then)
        assert report.is_complete
        assert await current(client, bucket) == before
        restored = await client.stat(bucket, "d/replaced")
        assert (restored.metadata, restored.content_type) == ({"who": "d/replaced"}, "text/x-old")
        assert changed(await client.restore(bucket, at=then)) == {}
        await client.restore(bucket, at=iso_time(report.started_unix_ms))
        assert await current(client, bucket) == damaged


async def test_only_deletes_are_undone(cluster, own_bucket, kind):
    async with DynafsClient(cluster.url()) as client:
        bucket = await made(client, own_bucket, kind)
        for path in "early", "late", "edited":
            await client.put(bucket, path, b"first")
        await client.delete(bucket, "early")
        then = await moment()
        for path in "late", "edited", "new":
            await client.put(bucket, path, b"second")
        await client.delete(bucket, "late")

        assert changed(await client.restore(bucket, deleted_only=True, dry_run=True)) == {"restored": 2}
        assert (await client.restore(bucket, at=then, deleted_only=True)).is_complete
        assert await current(client, bucket) == dict.fromkeys(["late", "edited", "new"], b"second")
        assert changed(await client.restore(bucket, deleted_only=True)) == {"restored": 1}
        assert await client.get(bucket, "early") == b"first"


async def test_a_removed_version_is_found_only_by_who_asks_for_the_trash(cluster, own_bucket):
    async with DynafsClient(cluster.url()) as client:
        bucket = await made(client, own_bucket, "enabled")
        removed = (await client.put(bucket, "a", LARGE)).version_id
        await client.put(bucket, "a", b"new")
        await client.purge(bucket, "a", removed)

        assert await code_of(client.get(bucket, "a", version_id=removed)) == "not_found"
        assert removed not in [one.version_id async for one in client.versions(bucket, "a")]
        assert [one.version_id async for one in client.versions(bucket, "a", trash=True)] == [removed]
        assert [one.ended.is_delete async for one in client.list_versions(bucket, trash=True)] == [True]
        assert changed(await client.restore(bucket, "a", version_id=removed, dry_run=True)) == {"restored": 1}
        assert await client.get(bucket, "a") == b"new"
        assert (await client.restore(bucket, "a", version_id=removed)).is_complete
        assert await client.get(bucket, "a") == LARGE


@pytest.mark.parametrize(
    "body",
    [
        {},
        {"by_key": "some"},
        {"by_key": "", "at": "1s"},
        {"version_id": "null"},
        {"version_id": "null", "path": "a", "at": "1s"},
    ],
)
async def test_a_restore_whose_fields_do_not_fit_is_refused(cluster, session, own_bucket, body):
    async with DynafsClient(cluster.url()) as client:
        await client.put(own_bucket, "a", b"kept")
        async with session.post(f"{cluster.url()}/v1/restores/{own_bucket}", json=body) as response:
            assert response.status == 400
        assert await current(client, own_bucket) == {"a": b"kept"}


async def test_pages_of_the_trash_leave_nothing_out(cluster, session, own_bucket, kind):
    paths = ["a", "a/1", "a/2", "b", "c/1", "d"]
    async with DynafsClient(cluster.url()) as client:
        bucket = await made(client, own_bucket, kind)
        for path in [*paths, "alive/1"]:
            await client.put(bucket, path, b"old")
        for path in paths:
            await client.purge(bucket, path, (await client.stat(bucket, path)).version_id or "null")
    for route, flag in ("files", "deleted"), ("versions", "trash"):
        for delimiter, expected in ("", paths), ("/", ["a", "a/", "b", "c/", "d"]):
            query, names = {flag: "true", "delimiter": delimiter, "limit": "1", "cursor": ""}, []
            while query["cursor"] is not None:
                async with session.get(f"{cluster.url()}/v1/{route}/{bucket}", params=query) as response:
                    page = await response.json()
                names += [one["path"] for one in page[route]] + page["prefixes"]
                query["cursor"] = page["cursor"]
            assert names == expected


async def test_a_bucket_whose_trash_was_off_names_what_it_lacks(cluster, own_bucket):
    async with DynafsClient(cluster.url()) as client:
        for path in "deleted", "replaced":
            await client.put(own_bucket, path, b"old")
        await client.set_trash(own_bucket, 0)
        then = await moment()
        await client.delete(own_bucket, "deleted")
        await client.put(own_bucket, "replaced", b"new")
        assert (await client.versioning(own_bucket)).trash_keep_s == 0
        assert await code_of(client.restore(own_bucket, at=then)) == "bucket_state_invalid"
        await client.set_trash(own_bucket, None)
        assert changed(await client.restore(own_bucket, at=then)) == {"unavailable": 2}
        assert await current(client, own_bucket) == {"replaced": b"new"}


@pytest.mark.asyncio(loop_scope="function")
async def test_without_one_replica_only_an_available_bucket_is_left_alone(make_cluster, monkeypatch):
    monkeypatch.setattr("dynafs.client.requests.retries.PAUSES_S", (0,))
    cluster = make_cluster()
    await cluster.start()
    async with DynafsClient(cluster.url(), is_ring_aware=False) as client:
        buckets = [await made(client, kind, kind) for kind in ("plain", "available")]
        for bucket in buckets:
            await client.put(bucket, "a", b"old")
        then = await moment()
        for bucket in buckets:
            await client.delete(bucket, "a")
        await cluster.stop("n3")
        assert [changed(await client.restore(one, at=then)) for one in buckets] == [{"restored": 1}, {"failed": 1}]
        assert await current(client, "available") == {}
