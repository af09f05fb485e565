"""Through S3 an ETag is the MD5 of the contents or has a dash, and every ETag that was handed out works."""

from hashlib import md5
from urllib.parse import unquote, urljoin, urlsplit

import aiohttp
import pytest

from dynafs.client import DynafsClient
from tests.support.cli.in_process import dynafs
from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import TOKEN, refusal

FILE = {"Bucket": "own", "Key": "k"}
COPY = {"Bucket": "own", "Key": "copy", "CopySource": "own/k"}
CHUNKED = bytes(range(256)) * 1024
FAILED = ("PreconditionFailed", 412)


async def put_natively(server, body=b"hi"):
    async with DynafsClient(server.cluster.url(), token=TOKEN) as native:
        return (await native.put("own", "k", body)).etag


async def test_every_route_marks_a_native_etag(own):
    server, s3 = own
    for body in (b"", b"hi", CHUNKED):
        native = await put_natively(server, body)
        attributes = await s3.get_object_attributes(**FILE, ObjectAttributes=["ETag", "ObjectParts"])
        shown = [
            await s3.head_object(**FILE),
            await s3.get_object(**FILE),
            await s3.get_object(**FILE, PartNumber=1),
            (await s3.copy_object(**COPY, MetadataDirective="REPLACE"))["CopyObjectResult"],
            *(await s3.list_objects(Bucket="own"))["Contents"],
            *(await s3.list_objects_v2(Bucket="own"))["Contents"],
            *(await s3.list_object_versions(Bucket="own"))["Versions"],
        ]
        assert {one["ETag"] for one in shown} == {f'"{native}-0"'}
        assert attributes["ETag"] == f"{native}-0"
        assert "ObjectParts" not in attributes


@pytest.mark.parametrize("form", ['"{}"', '"{}-0"', "{}-0"])
async def test_conditions_take_both_forms(own, form):
    server, s3 = own
    tag, other = form.format(await put_natively(server)), form.format("0" * 32)

    assert (await s3.get_object(**FILE, IfMatch=tag))["Body"] == b"hi"
    assert await refusal(s3.get_object(**FILE, IfMatch=other)) == FAILED
    assert await refusal(s3.get_object(**FILE, IfNoneMatch=tag)) == ("304", 304)
    for given, body in ((tag, b"i"), (other, b"hi")):
        request = signed("v4", "GET", "/own/k", {"Range": "bytes=1-", "If-Range": given})
        assert (await request.send(server.url)).body == body
    await s3.copy_object(**COPY, CopySourceIfMatch=tag)
    assert await refusal(s3.copy_object(**COPY, CopySourceIfNoneMatch=tag)) == FAILED
    assert await refusal(s3.put_object(**FILE, IfMatch=other)) == FAILED
    assert await refusal(s3.put_object(**FILE, IfNoneMatch=tag)) == FAILED
    await s3.put_object(**FILE, IfMatch=tag)
    await put_natively(server)
    await s3.delete_object(**FILE, IfMatch=tag)
    await s3.delete_objects(Bucket="own", Delete={"Objects": [{"Key": "copy", "ETag": tag}]})
    assert (await s3.list_objects_v2(Bucket="own"))["KeyCount"] == 0


async def test_a_copied_part_has_its_md5_or_a_dash(own):
    server, s3 = own
    await put_natively(server, CHUNKED)
    await s3.put_object(Bucket="own", Key="md5", Body=CHUNKED)
    size = len(CHUNKED)
    for source, stop, is_md5 in (("k", size, False), ("k", 2, True), ("md5", size, True), ("md5", size - 1, False)):
        upload = {"Bucket": "own", "Key": "joined"}
        upload["UploadId"] = (await s3.create_multipart_upload(**upload))["UploadId"]
        copied = await s3.upload_part_copy(
            **upload, PartNumber=1, CopySource=f"own/{source}", CopySourceRange=f"bytes=0-{stop - 1}"
        )
        etag = copied["CopyPartResult"]["ETag"]
        assert etag == f'"{md5(CHUNKED[:stop]).hexdigest()}"' if is_md5 else etag.endswith('-0"')
        assert (await s3.list_parts(**upload))["Parts"][0]["ETag"] == etag
        await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        assert (await s3.get_object(Bucket="own", Key="joined"))["Body"] == CHUNKED[:stop]


async def test_a_native_multipart_file_is_one_part(own):
    server, s3 = own
    async with aiohttp.ClientSession(server.cluster.url(), headers={"Authorization": f"Bearer {TOKEN}"}) as http:
        async with http.post("/v1/uploads", json={"bucket": "own", "path": "k"}, raise_for_status=True) as response:
            upload = f"/v1/uploads/{(await response.json())['id']}"
        for number in (1, 2):
            (await http.put(f"{upload}/parts/{number}", data=CHUNKED, raise_for_status=True)).release()
        (await http.post(f"{upload}/complete", json={}, raise_for_status=True)).release()
    found = await s3.get_object(**FILE, PartNumber=1)
    assert (found["Body"], found["ETag"][33:], found.get("PartsCount")) == (CHUNKED * 2, '-2"', None)


async def test_xml_and_headers_show_the_same_time(own):
    _, s3 = own
    await s3.put_object(**FILE)
    shown = [
        (await s3.copy_object(**COPY))["CopyObjectResult"],
        await s3.head_object(Bucket="own", Key="copy"),
        (await s3.list_objects_v2(Bucket="own"))["Contents"][0],
        (await s3.list_object_versions(Bucket="own"))["Versions"][0],
    ]
    assert len({one["LastModified"] for one in shown}) == 1


async def test_the_location_of_a_key_with_dot_segments_resolves_to_that_key(own):
    server, s3 = own
    upload = {"Bucket": "own", "Key": "a/../b"}
    post = await s3.generate_presigned_post(**upload)
    form = aiohttp.FormData(post["fields"])
    form.add_field("file", b"hi", filename="f")
    async with aiohttp.request("POST", post["url"], data=form) as response:
        posted = response.headers["Location"]
    upload["UploadId"] = (await s3.create_multipart_upload(**upload))["UploadId"]
    parts = [{"PartNumber": 1, "ETag": (await s3.upload_part(**upload, PartNumber=1))["ETag"]}]
    completed = await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})

    for location in (posted, completed["Location"]):
        assert unquote(urljoin(server.url, urlsplit(location).path)) == f"{server.url}/own/a/../b"


async def test_native_conditions_take_an_etag_from_s3(own):
    server, s3 = own
    await put_natively(server)
    tag = (await s3.head_object(**FILE))["ETag"]
    code, _, err = await dynafs(
        "rm", "-n", "own/k", "--if-match", tag[1:-1], "--token", TOKEN, url=server.cluster.url()
    )
    assert code == 0, err
    async with aiohttp.ClientSession(server.cluster.url(), headers={"Authorization": f"Bearer {TOKEN}"}) as native:
        for method, headers, status in (
            ("GET", {"If-Match": tag}, 200),
            ("GET", {"If-None-Match": f'"other", W/{tag}'}, 304),
            ("GET", {"If-Range": tag, "Range": "bytes=1-"}, 206),
            ("PUT", {"If-None-Match": tag}, 412),
            ("PUT", {"If-Match": tag}, 201),
            ("DELETE", {"If-Match": tag}, 412),
        ):
            async with native.request(method, "/v1/files/own/k", headers=headers) as response:
                assert response.status == status, (method, headers)
