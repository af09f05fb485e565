"""Presigned URLs whose query has header fields: their user sends nothing but the file."""

from base64 import b64encode
from hashlib import md5

from aiohttp import ClientSession
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.s3.conftest import SECRET

#: Of what tests send.
MD5 = b64encode(md5(b"text").digest()).decode()
FIELDS = {"x-amz-meta-by": "me", "x-amz-tagging": "a=1", "content-type": "text/x-note", "content-md5": MD5}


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
