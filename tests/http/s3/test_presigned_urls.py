"""Presigned URLs whose query has header fields: their user sends nothing but the file."""

from base64 import b64encode
from hashlib import md5
from urllib.parse import quote, urlencode

import pytest
from aiohttp import ClientSession
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import SECRET

#: Of what tests send.
MD5 = b64encode(md5(b"text").digest()).decode()
FIELDS = {"x-amz-meta-by": "me", "x-amz-tagging": "a=1", "content-type": "text/x-note", "content-md5": MD5}
STORED = {
    "Cache-Control": "no-cache",
    "Content-Disposition": 'attachment; filename="a b+c.png"',
    "Content-Encoding": "br",
    "Content-Language": "fi",
    "Expires": "Fri, 01 Jan 2100 00:00:00 GMT",
}


def new_url(url: str, **more: str) -> str:
    """Return a URL for PUT signed by version 4, with header fields in its query as the JavaScript SDK moves them."""
    request = AWSRequest("PUT", url, params={**FIELDS, **more})
    S3SigV4QueryAuth(Credentials("tester", SECRET), "s3", "eu-here-1").add_auth(request)
    return request.prepare().url


def old_url(s3, **more: str) -> str:
    """Return a URL for PUT signed by version 2; boto3 moves the header fields."""
    wanted = {"Metadata": {"by": "me"}, "Tagging": "a=1", "ContentType": "text/x-note", "ContentMD5": MD5, **more}
    url = s3.boto.generate_presigned_url("put_object", {"Bucket": "own", "Key": "note", **wanted})
    assert "x-amz-meta-by=me" in url
    return url


async def send(url: str, body: bytes = b"text", **headers: str) -> tuple[int, str]:
    """Upload a file without header fields that the library adds; return status and body."""
    async with (
        ClientSession(skip_auto_headers=["Content-Type"]) as session,
        session.put(url, data=body, headers=headers) as response,
    ):
        return response.status, await response.text()


async def test_header_fields_in_the_query_count(own) -> None:
    server, _ = own
    s3 = await server.client(rights={"own": ("admin",)}, signature_version="s3")
    target = f"{server.url}/own/note"
    # The checksum is that of an empty body, which the JavaScript SDK signs because it does not know the file yet.
    for url in (old_url(s3), new_url(target, **{"x-amz-checksum-crc32": "AAAAAA=="})):
        assert await send(url) == (200, "")
        found = await s3.get_object(Bucket="own", Key="note")
        assert (found["Metadata"], found["TagCount"], found["ContentType"]) == ({"by": "me"}, 1, "text/x-note")
        status, text = await send(url, b"another")
        assert (status, "<Code>BadDigest</Code>" in text) == (400, True)
        await s3.delete_object(Bucket="own", Key="note")
    for url in (
        old_url(s3, ServerSideEncryption="AES256"),
        new_url(target, **{"x-amz-server-side-encryption": "AES256"}),
    ):
        assert (await send(url))[0] == 501
    for name, value in (("Content-Type", "text/html"), ("X-Amz-Meta-By", "you")):
        assert (await send(old_url(s3), **{name: value}))[0] == 403
    for name in ("a b", "a\r\nb"):
        status, text = await send(new_url(target, **{f"x-amz-meta-{name}": "1"}))
        assert (status, "<Code>InvalidArgument</Code>" in text) == (400, True)
    status, text = await send(new_url(target).partition("&X-Amz-Signature=")[0])
    assert (status, "<Code>AuthorizationQueryParametersError</Code>" in text) == (400, True)


async def test_regions_with_line_breaks_are_refused(own) -> None:
    """Responses for buckets name the region that the client has signed."""
    server, _ = own
    request = AWSRequest("HEAD", f"{server.url}/own")
    S3SigV4QueryAuth(Credentials("tester", SECRET), "s3", "here\r\nb: c").add_auth(request)
    async with ClientSession() as session, session.head(request.prepare().url) as response:
        assert response.status == 400


async def stored_headers(s3, key):
    found = (await s3.head_object(Bucket="own", Key=key))["ResponseMetadata"]["HTTPHeaders"]
    return {name: found[name.lower()] for name in STORED if name.lower() in found}


@pytest.mark.parametrize(("scheme", "spelled"), [("v4-query", str), ("v4-query", str.lower), ("v4", str)])
async def test_content_headers_in_a_signed_query_are_stored(own, scheme, spelled) -> None:
    server, s3 = own
    query = urlencode({spelled(name): value for name, value in STORED.items()}, quote_via=quote)
    await s3.put_object(Bucket="own", Key="source", CacheControl="private")
    copy = {"x-amz-copy-source": "own/source"}
    for request in (
        signed(scheme, "PUT", f"/own/small?{query}", body=b"a"),
        signed(scheme, "PUT", f"/own/large?{query}", body=bytes(100_000)),
        signed(scheme, "PUT", f"/own/replaced?{query}", copy | {"x-amz-metadata-directive": "REPLACE"}),
        signed(scheme, "PUT", f"/own/copied?{query}", copy),
        signed(scheme, "POST", f"/own/parts?uploads&{query}"),
    ):
        assert (await request.send(server.url)).status == 200
    [begun] = (await s3.list_multipart_uploads(Bucket="own"))["Uploads"]
    upload = {"Bucket": "own", "Key": "parts", "UploadId": begun["UploadId"]}
    etag = (await s3.upload_part(**upload, PartNumber=1, Body=b"a"))["ETag"]
    await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    for key in ("small", "large", "replaced", "parts"):
        assert await stored_headers(s3, key) == STORED, key
    assert await stored_headers(s3, "copied") == {"Cache-Control": "private"}


async def test_link_stores_one_printable_value_whatever_its_holder_sends(own) -> None:
    server, s3 = own
    link = signed("v4-query", "PUT", "/own/k?Content-Disposition=attachment")
    assert (await link.with_header("Content-Disposition", "inline").send(server.url)).status == 200
    assert await stored_headers(s3, "k") == {"Content-Disposition": "attachment"}
    for query in ("Cache-Control=a&cache-control=b", "Cache-Control=a%0D%0Ab"):
        assert (await signed("v4-query", "PUT", f"/own/k?{query}").send(server.url)).status == 400


@pytest.mark.usefixtures("no_refusal_delay")
async def test_query_adds_nothing_unsigned_and_replaces_no_signed_header(own) -> None:
    server, s3 = own
    for scheme, status in (("v2-query", 200), ("v2", 200), ("v4-query", 403), ("v4", 403)):
        request = signed(scheme, "PUT", "/own/k").with_fields("Cache-Control=public")
        assert (await request.send(server.url)).status == status
        assert await stored_headers(s3, "k") == {}
    for scheme in ("v4-query", "v4"):
        request = signed(scheme, "PUT", f"/own/{scheme}?Cache-Control=public", {"Cache-Control": "private"})
        assert (await request.send(server.url)).status == 200
        assert await stored_headers(s3, scheme) == {"Cache-Control": "private"}
    read = signed("v4-query", "GET", "/own/k?Cache-Control=a&Cache-Control=b")
    assert (await read.send(server.url)).status == 200
