"""Keys with the right `create` share a cluster: each may do everything in the buckets that it has made."""

from aiohttp import ClientSession

from tests.support.s3.servers import SECRET, refusal

DENIED, MISSING = ("AccessDenied", 403), ("NoSuchBucket", 404)


async def test_buckets_belong_to_their_makers(start_s3) -> None:
    server = await start_s3()
    one, two = [await server.client(name, rights={"shared*": ("create",)}) for name in ("one", "two")]
    bucket, file = {"Bucket": "shared-1"}, {"Bucket": "shared-1", "Key": "x"}
    region = {"LocationConstraint": "eu-here-1"}
    await one.create_bucket(**bucket, CreateBucketConfiguration=region)
    assert (await one.get_bucket_location(**bucket))["LocationConstraint"] == region["LocationConstraint"]
    await one.put_object(**file, Body=b"text")
    assert [found["Name"] for found in (await one.list_buckets())["Buckets"]] == ["shared-1"]
    assert await refusal(one.list_objects_v2(**bucket, ExpectedBucketOwner="another")) == DENIED
    await _check_stranger(two)
    await _check_native_api(server)
    await one.put_bucket_acl(**bucket, ACL="public-read")
    assert (await two.get_object(**file))["Body"] == b"text"
    assert await refusal(two.put_object(**file)) == DENIED
    # The name is free again, and its next owner sees nothing of the first.
    await one.delete_object(**file)
    upload = {**file, "UploadId": (await one.create_multipart_upload(**file))["UploadId"]}
    await one.upload_part(**upload, PartNumber=1, Body=b"secret")
    await one.delete_bucket(**bucket)
    await two.create_bucket(**bucket)
    assert "Uploads" not in await two.list_multipart_uploads(**bucket)
    assert await refusal(two.list_parts(**upload)) == ("NoSuchUpload", 404)
    await two.put_object(**file)
    assert await refusal(one.get_object(**file)) == DENIED


async def _check_stranger(two) -> None:
    """Another key may do nothing in the bucket. It learns which buckets there are only where it may make them."""
    bucket, file = {"Bucket": "shared-1"}, {"Bucket": "shared-1", "Key": "x"}
    assert (await two.list_buckets())["Buckets"] == []
    assert await refusal(two.create_bucket(**bucket)) == ("BucketAlreadyExists", 409)
    await two.create_bucket(Bucket="shared-2")
    for request in (
        two.get_object(**file),
        two.put_object(**file),
        two.list_objects_v2(**bucket),
        two.delete_bucket(**bucket),
        two.put_bucket_acl(**bucket, ACL="public-read"),
        two.copy_object(Bucket="shared-2", Key="y", CopySource=file),
        two.create_bucket(Bucket="other"),
        two.get_object(Bucket="other", Key="x"),
    ):
        assert await refusal(request) == DENIED
    assert await refusal(two.get_object(Bucket="shared-none", Key="x")) == MISSING


async def _check_native_api(server) -> None:
    """It has the same rules."""
    async with ClientSession() as session:
        for name, method, path, status in (
            ("one", "GET", "files/shared-1/x", 200),
            ("two", "GET", "files/shared-1/x", 403),
            ("two", "PUT", "buckets/shared-1", 403),
            ("two", "PUT", "buckets/shared-3", 201),
            ("two", "PUT", "files/shared-3/x", 201),
            ("one", "DELETE", "files/shared-3/x", 403),
        ):
            headers = {"Authorization": f"Bearer {name}.{SECRET}"}
            async with session.request(method, f"{server.cluster.url()}/v1/{path}", headers=headers) as response:
                assert response.status == status, (name, method, path, await response.text())
        async with session.get(f"{server.cluster.url()}/v1/buckets", headers=headers) as response:
            assert [one["bucket"] for one in (await response.json())["buckets"]] == ["shared-1"]


async def test_requests_without_a_signature_are_refused_without_a_token_too(start_s3) -> None:
    """Such a node lets everyone do everything by its native API."""
    server = await start_s3(token="")
    async with ClientSession() as session:
        async with session.put(f"{server.cluster.url()}/v1/files/own/x", data=b"text") as response:
            assert response.status == 201
        for method, path in (("GET", "own/x"), ("PUT", "own/x"), ("GET", "own"), ("GET", ""), ("PUT", "new")):
            async with session.request(method, f"{server.url}/{path}") as response:
                assert (response.status, "<Code>AccessDenied" in await response.text()) == (403, True), path
