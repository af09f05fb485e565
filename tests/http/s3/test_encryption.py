"""Nodes report encryption everywhere if their disks are encrypted, and nowhere otherwise."""

import aiohttp
import pytest

from tests.support.s3.servers import refusal


@pytest.mark.parametrize("algorithm", ["AES256", None])
async def test_every_response_tells_the_same(start_s3, algorithm):
    server = await start_s3(has_encrypted_disks=bool(algorithm))
    s3, file = await server.client(rights={"own*": ("admin",)}), {"Bucket": "own", "Key": "k"}
    await s3.create_bucket(Bucket="own", ACL="public-read-write")
    await s3.delete_bucket_encryption(Bucket="own")
    if algorithm:
        assert algorithm in str(await s3.get_bucket_encryption(Bucket="own"))
    else:
        assert (await refusal(s3.get_bucket_encryption(Bucket="own")))[1] == 404
    for call in (s3.get_bucket_encryption, s3.delete_bucket_encryption):
        assert await refusal(call(Bucket="own-missing")) == ("NoSuchBucket", 404)

    upload = await s3.create_multipart_upload(**file)
    parts = {**file, "UploadId": upload["UploadId"]}
    responses = [
        upload,
        await s3.put_object(**file, Body=b"x"),
        await s3.get_object(**file),
        await s3.head_object(**file),
        await s3.copy_object(Bucket="own", Key="copy", CopySource=file),
        await s3.upload_part_copy(**parts, PartNumber=2, CopySource=file),
        part := await s3.upload_part(**parts, PartNumber=1, Body=b"y"),
        await s3.complete_multipart_upload(
            **parts, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
        ),
    ]
    assert [one.get("ServerSideEncryption") for one in responses] == [algorithm] * len(responses)
    form = aiohttp.FormData({"key": "form"})
    form.add_field("file", b"z", filename="f")
    async with aiohttp.request("POST", f"{server.url}/own", data=form) as response:
        assert (response.status, response.headers.get("X-Amz-Server-Side-Encryption")) == (204, algorithm)
