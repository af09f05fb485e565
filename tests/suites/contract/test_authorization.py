"""A Deny of one action on one path holds for real clients, on every way to read, list and write."""

import json

import pytest
import pytest_asyncio

from dynafs.core.access import Action
from tests.support.contract.policies import bucket_policy, on_path, refused
from tests.support.contract.write_requests import ALL, Attempt, copy, fast_path, native, s3, s3_copy, s3_tagging

pytestmark = [pytest.mark.everyday, pytest.mark.asyncio(loop_scope="module")]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def one(deployment):
    """Return a write of an existing file, by a key that is granted everything."""
    bucket, user = await deployment.bucket(), await deployment.user({"*": ["admin"]}, ("operate",))
    await user.client.put(bucket, "dir/file", b"old")
    return Attempt(deployment, user, bucket, bucket, "dir/file", b"new", {})


def denied(one: Attempt, action: Action, bucket: str, path: str):
    """Deny the user an action on one file or listing prefix."""
    rule = on_path("Deny", action.permission, bucket, path)
    return bucket_policy(one.deployment, bucket, rule, principal={"AWS": one.user.key_id})


@pytest.mark.parametrize("write", ALL)
async def test_writes(one, write) -> None:
    async with denied(one, Action.PUT_FILE_TAGS if write is s3_tagging else Action.PUT_FILE, one.bucket, one.path):
        await refused(write(one))
    await write(one)


async def test_reads(one) -> None:
    http, client = one.user.http, one.user.s3
    async with denied(one, Action.GET_FILE, one.bucket, one.path):
        for url in (one.url, one.url.replace("dir/f", "dir%2F%66")):
            await refused(fast_path(one.deployment, one.user, "GET", url))
        await refused(native(http.get(one.url, headers={"Range": "bytes=0-1"})))
        for chosen in ({"prefix": "dir/"}, {"prefix": "dir/", "names": '["file"]'}):
            await refused(native(http.get(f"/v1/archives/{one.bucket}", params=chosen)))
        await refused(native(http.post("/v1/signed-urls", json={"bucket": one.bucket, "path": one.path, "lasts_s": 9})))
        await refused(s3(client.get_object(**one.named)))
        await refused(s3(client.get_object(**one.named, Range="bytes=0-1")))
        await refused(s3(client.head_object(**one.named)))
        await refused(s3(client.get_object_attributes(**one.named, ObjectAttributes=["ETag"])))
    async with denied(one, Action.GET_FILE_ATTRIBUTES, one.bucket, one.path):
        await refused(s3(client.get_object_attributes(**one.named, ObjectAttributes=["ETag"])))
    async with denied(one, Action.GET_FILE_METADATA, one.bucket, one.path):
        await refused(native(http.get(f"/v1/metadata/{one.bucket}/{one.path}")))
        await refused(native(http.get(f"/v1/chunks/{'0' * 64}")))


async def test_copy_sources(one) -> None:
    upload = {**one.named, "UploadId": (await one.user.s3.create_multipart_upload(**one.named))["UploadId"]}
    async with denied(one, Action.GET_FILE, one.bucket, "source"):
        await refused(copy(one))
        await refused(s3_copy(one))
        await refused(s3(one.user.s3.upload_part_copy(**upload, PartNumber=1, CopySource=f"{one.bucket}/source")))


async def test_a_copy_needs_the_right_in_the_bucket_of_its_source(one) -> None:
    target = {"Bucket": await one.deployment.bucket(), "Key": "copy", "CopySource": f"{one.bucket}/{one.path}"}
    async with denied(one, Action.GET_FILE, one.bucket, one.path):
        await refused(s3(one.user.s3.copy_object(**target)))
    await one.user.s3.copy_object(**target)


async def test_deletes(one) -> None:
    move = {"from_bucket": one.bucket, "from_path": one.path, "to_bucket": one.bucket, "to_path": "b", "is_move": True}
    async with denied(one, Action.DELETE_FILE, one.bucket, one.path):
        await refused(native(one.user.http.delete(one.url)))
        await refused(native(one.user.http.post("/v1/copies", json=move)))
        await refused(s3(one.user.s3.delete_object(**one.named)))
        batch = await one.user.s3.delete_objects(
            Bucket=one.bucket, Delete={"Objects": [{"Key": "b"}, {"Key": one.path}]}
        )
    assert batch["Deleted"] == [{"Key": "b"}]
    assert [(error["Key"], error["Code"]) for error in batch["Errors"]] == [(one.path, "AccessDenied")]
    await one.user.s3.head_object(**one.named)


async def test_multipart_calls(one) -> None:
    http, client, new = one.user.http, one.user.s3, {"bucket": one.bucket, "path": one.path}
    upload_id = json.loads(await native(http.post("/v1/uploads", json=new)))["id"]
    url, upload = f"/v1/uploads/{upload_id}", {**one.named, "UploadId": upload_id}
    async with denied(one, Action.PUT_FILE, one.bucket, one.path):
        await refused(native(http.post("/v1/uploads", json=new)))
        await refused(native(http.put(f"{url}/parts/1", data=b"part")))
        await refused(s3(client.create_multipart_upload(**one.named)))
        await refused(s3(client.upload_part(**upload, PartNumber=1, Body=b"part")))
    async with denied(one, Action.LIST_PARTS, one.bucket, one.path):
        await refused(native(http.get(url)))
        await refused(s3(client.list_parts(**upload)))
    async with denied(one, Action.ABORT_UPLOAD, one.bucket, one.path):
        await refused(native(http.delete(url)))
        await refused(s3(client.abort_multipart_upload(**upload)))


async def test_listing_prefixes(one) -> None:
    client = one.user.s3
    async with denied(one, Action.LIST_FILES, one.bucket, "dir/"):
        for route in ("files", "archives"):
            await refused(native(one.user.http.get(f"/v1/{route}/{one.bucket}?prefix=dir/")))
    for action, listing in (
        (Action.LIST_FILES, client.list_objects),
        (Action.LIST_FILES, client.list_objects_v2),
        (Action.LIST_VERSIONS, client.list_object_versions),
        (Action.LIST_UPLOADS, client.list_multipart_uploads),
    ):
        async with denied(one, action, one.bucket, "dir/"):
            await refused(s3(listing(Bucket=one.bucket, Prefix="dir/")))
            await listing(Bucket=one.bucket, Prefix="other/")


async def test_null_version_in_an_unversioned_bucket_is_the_file_itself(one) -> None:
    http, null = one.user.http, {"version_id": "null"}
    source = {"from_bucket": one.bucket, "from_path": one.path, "from_version_id": "null"}
    async with denied(one, Action.GET_FILE, one.bucket, one.path):
        await refused(s3(one.user.s3.get_object(**one.named, VersionId="null")))
        for url in (one.url, f"/v1/metadata/{one.bucket}/{one.path}"):
            await refused(native(http.get(url, params=null)))
        await refused(native(http.post("/v1/copies", json={**source, "to_bucket": one.bucket, "to_path": "b"})))
    async with denied(one, Action.DELETE_FILE, one.bucket, one.path):
        await refused(native(http.delete(one.url, params=null)))
        await native(http.get(one.url, params=null))
