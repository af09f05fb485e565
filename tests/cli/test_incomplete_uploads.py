"""`dynafs uploads`, and the calls of the client behind it."""

import json

import pytest

from dynafs.api.uploads import NewUpload
from dynafs.client import DynafsClient
from dynafs.core.files import FileName
from dynafs.errors import ServerRefused
from dynafs.objects.gateway import BodyInfo, Write
from dynafs.system import SystemClock
from tests.support.cli.in_process import dynafs
from tests.support.cli.specs import SECRET, TOKEN, store, workplace
from tests.support.s3.servers import S3Client

__all__ = ["store", "workplace"]

SPEC = """
[buckets.data]
[buckets.other]
[keys.writer]
secret_env = "WEBSITE_SECRET"
grants = { data = ["write", "read"], other = ["read"] }
[keys.confined]
secret_env = "WEBSITE_SECRET"
grants = { "data/home/" = ["write", "read"] }
"""


@pytest.fixture
async def client(store):
    await store.apply(SPEC)
    async with DynafsClient(store.nodes.url(), TOKEN, is_ring_aware=False) as made:
        yield made


async def put_part(client, upload_id, number=1):
    async def pieces():
        yield bytes(1000)

    await client.put_part(upload_id, number, pieces, 1000)


async def abandon(client, path, bucket="data"):
    upload = await client.begin_upload(NewUpload(bucket=bucket, path=path))
    await put_part(client, upload.id)
    return upload.id


async def paths(store, *arguments, **expected):
    return [one["path"] for one in json.loads(await store.run("uploads", "--json", *arguments, **expected))]


async def test_sizes_mention_the_uploads_that_they_omit(store, client):
    await abandon(client, "a/b")
    for *words, code in ("quota", "data", 0), ("du", "-s", "data", 0), ("du", "data/a", 1):
        found, _, err = await dynafs(*words, "--token", f"writer.{SECRET}", url=store.nodes.url())
        assert (found, "1000 B of incomplete uploads" in err) == (code, True), err


async def test_uploads_of_both_apis_are_listed_and_aborted_on_a_full_disk(store, client):
    s3, name = S3Client(f"http://{store.s3}", "writer", SECRET), {"Bucket": "data", "Key": "a/s3"}
    s3_id = (await s3.create_multipart_upload(**name))["UploadId"]
    for number in (1, 7):
        await s3.upload_part(**name, UploadId=s3_id, PartNumber=number, Body=bytes(1 << 20))
    await abandon(client, "a/[red]\x1b[2J\n")
    await abandon(client, "b")
    single = await abandon(client, "c", "other")
    await client.complete_upload(await abandon(client, "a/done"))
    await store.nodes.stop()
    await store.nodes.launch("n1", storage={"soft_mark": 1e-6, "hard_mark": 1e-6})
    assert "is full" in await store.run("status", code=2)

    _, odd, of_s3, _, _, total = (await store.run("uploads")).splitlines()
    assert odd.endswith(r"data/a/[red]\x1b[2J\n")
    assert of_s3.split()[-4:] == ["2", "2.0", "MiB", "data/a/s3"]
    assert total.startswith("4 incomplete uploads (2.0 MiB)")
    assert "add --yes" in await store.run("uploads", "--abort", "--force", code=2)
    assert "aborted 2 " in await store.run("uploads", "s3://data/a/", "--abort", "--force", "--yes")
    assert "aborted 1 " in await store.run("uploads", "--id", single, "--abort", "--force", "--yes")
    assert await paths(store) == ["b"]
    assert await client.get("data", "a/done") == bytes(1000)


async def test_an_upload_in_progress_is_kept_however_old_it_is(store, client, monkeypatch):
    abandoned, slow = await abandon(client, "abandoned"), await abandon(client, "slow")
    wall_ms = SystemClock.wall_ms
    monkeypatch.setattr(SystemClock, "wall_ms", lambda clock: wall_ms(clock) + 2 * 3600_000)
    assert await paths(store, "--older-than", "1d") == []
    assert await paths(store, "--older-than", "1h") == ["abandoned", "slow"]
    assert "add --abort" in await store.run("uploads", "--id", slow)
    await put_part(client, slow, 2)
    assert "add --abort" not in await store.run("uploads", "--id", slow)
    with pytest.raises(ServerRefused) as refused:
        await client.abort_upload(slow, idle_s=3600)
    assert (refused.value.status, refused.value.remote_code) == (409, "upload_in_progress")
    assert "--force" in await store.run("uploads", "--abort", "--yes", "--id", slow, code=1)
    result, _ = json.JSONDecoder().raw_decode(await store.run("uploads", "--abort", "--yes", "--json"))
    assert [[one["id"] for one in result[key]] for key in ("aborted", "kept", "failed")] == [[abandoned], [slow], []]
    assert (await client.complete_upload(slow)).size_bytes == 2000


async def test_pages_include_the_native_uploads_of_older_nodes(store, client):
    names = [f"dir/{number}" for number in range(7)]
    for path in names[1::2]:
        await abandon(client, path)
    for path in ["elsewhere", *names[::2]]:
        multipart = store.nodes.nodes["n1"].services.multipart
        upload_id, _ = await multipart.begin(Write(FileName("data", path)), BodyInfo(), is_listed=False)
        await put_part(client, upload_id)
    pages, query = [], {"prefix": "dir/", "limit": "2", "cursor": ""}
    while query["cursor"] is not None:
        page = await client.json("GET", "/v1/buckets/data/uploads", dict, query=query)
        pages.append([one["path"] for one in page["uploads"]])
        query["cursor"] = page["cursor"]
    assert pages == [names[:2], names[2:4], names[4:6], names[6:]]
    await store.run("uploads", "data/dir/", "--abort", "--force", "--yes")
    assert await paths(store) == ["elsewhere"]


async def test_nothing_is_aborted_beyond_a_keys_permissions_or_by_an_empty_argument(store, client):
    for bucket, path in (("data", "home/a"), ("data", "b"), ("other", "c")):
        await abandon(client, path, bucket)
    abort = ("uploads", "--abort", "--force", "--yes")
    assert await paths(store, "data/home/", token=f"confined.{SECRET}") == ["home/a"]
    await store.run("uploads", "data", token=f"confined.{SECRET}", code=1)
    await store.run(*abort, "", code=2)
    await store.run(*abort, "--id", "", code=1)
    await store.run(*abort, "missing", code=1)
    assert "other is left out" in await store.run(*abort, token=f"writer.{SECRET}")
    assert await paths(store) == ["c"]


async def test_a_native_upload_ends_with_its_bucket(store, client):
    upload_id = await abandon(client, "a", "other")
    await store.run("rb", "other")
    with pytest.raises(ServerRefused, match=upload_id):
        await client.show_upload(upload_id)
