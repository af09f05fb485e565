"""Reads of whole files, which pass by aiohttp: the same responses as in the general way."""

import os
from urllib.parse import urlsplit

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dynafs.http.fast_path.reads import parse_s3_read
from dynafs.http.pipeline.exchange import Exchange
from tests.support.native.fast_path import responses
from tests.support.s3.servers import SECRET, S3Client

MIB = 1 << 20
#: What boto3 sends besides the signature.
FIELDS = {
    "X-Amz-Checksum-Mode": "ENABLED", "User-Agent": "Boto3/1.44.2 md/Botocore#1.44.2 ua/2.1 os/linux#6 md/arch#x86_64",
    "amz-sdk-invocation-id": "4e7d1c1c-9e0b-4ef0-9d44-7f2f54f9a2f1", "amz-sdk-request": "attempt=1",
    "Accept-Encoding": "identity",
}  # fmt: skip


def signed(method: str, url: str, secret: str = SECRET, **fields: str) -> bytes:
    """Return a request as it is sent."""
    request = AWSRequest(method, url, headers={**FIELDS, **fields})
    request.context |= {"signing": {}, "client_config": None}
    S3SigV4Auth(Credentials("tester", secret), "s3", "eu-here-1").add_auth(request)
    place = urlsplit(url)
    lines = [f"{method} {place.path}{place.query and f'?{place.query}'} HTTP/1.1", f"Host: {place.netloc}"]
    return "\r\n".join([*lines, *(f"{name}: {value}" for name, value in request.headers.items()), "\r\n"]).encode()


def presigned(client: S3Client, key: str) -> bytes:
    """Return a request by a presigned URL, as curl sends it."""
    url = urlsplit(client.boto.generate_presigned_url("get_object", {"Bucket": "own", "Key": key}))
    return f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nAccept: */*\r\n\r\n".encode()


@pytest.fixture
def taken(monkeypatch: pytest.MonkeyPatch) -> list[bool]:
    """Return a live list: for each read, whether it passed by aiohttp."""
    found, respond = list[bool](), Exchange.run

    async def watched(self, request, answer):
        response = await respond(self, request, answer)
        found.append(request.is_fast and response is not None)
        return response

    monkeypatch.setattr(Exchange, "run", watched)
    return found


async def test_whole_files_are_sent_as_in_the_general_way(start_s3, taken: list[bool]) -> None:
    """A request that comes in two pieces goes the general way."""
    server = await start_s3()
    client = await server.client(rights={"own": ("admin",)})
    await client.create_bucket(Bucket="own")
    for name, size in (("small", 10), ("chunk", MIB // 2), ("chunks", 2 * MIB)):
        await client.put_object(Bucket="own", Key=name, Body=os.urandom(size), Metadata={"a": "b"}, Tagging="x=y")
    port, url = urlsplit(server.url).port, f"http://127.0.0.1:{urlsplit(server.url).port}/own"
    for data, is_taken in (
        (signed("GET", f"{url}/small"), True),
        (signed("HEAD", f"{url}/small"), True),
        (signed("GET", f"{url}/chunk"), True),
        (signed("HEAD", f"{url}/chunks"), True),
        (signed("GET", f"{url}/chunks"), False),
        (signed("GET", f"{url}/none"), True),
        (signed("HEAD", f"{url}/none"), True),
        (signed("GET", f"{url}/small?x-id=GetObject"), True),
        (signed("GET", f"{url}/small?acl"), False),
        (signed("GET", f"{url}/small?response-content-type=x%2Fy"), True),
        (presigned(client, "small"), True),
        (presigned(client, "none"), True),
        (signed("GET", f"{url}/small?partNumber=1"), False),
        (signed("GET", f"{url}2/small"), False),
        (signed("GET", url), True),
        *(
            (signed(method, f"{url}/{name}", Range=f"bytes={wanted}"), is_taken)
            for method, name, wanted, is_taken in (
                ("GET", "small", "1-2", True),
                ("GET", "small", "0-99", True),
                ("GET", "chunk", "0-", False),
                ("GET", "chunk", f"0-{MIB}", True),
                ("GET", "chunk", "-5", True),
                ("GET", "chunks", f"{MIB - 9}-{MIB + 9}", True),
                ("GET", "chunks", f"1-{MIB}", True),
                ("GET", "chunks", f"0-{MIB}", False),
                ("GET", "small", "10-", False),
                ("GET", "small", "1-2,5-6", True),
                ("GET", "small", "10-11", True),
                ("GET", "small", "x", True),
                ("HEAD", "small", "1-2", True),
            )
        ),
        (signed("GET", f"{url}/small", "wrong"), False),
        (b"GET /own/small HTTP/1.1\r\nHost: a\r\n\r\n", False),
    ):
        taken.clear()
        whole = await responses(port, data)
        assert any(taken) == is_taken, data
        assert _without_ids(whole) == _without_ids(await responses(port, data[:50], data[50:]))
    assert parse_s3_read(signed("GET", f"{url}/small", **{"If-Range": '"a"'}), 4096) is None


def _without_ids(lines: list[bytes]) -> list[bytes]:
    """The length of an error depends on the id of its request."""
    varying = (b"X-Amz-Request-Id: ", b"X-Amz-Id-2: ")
    if any(b"<RequestId>" in line for line in lines):
        varying += (b"Content-Length: ",)
    return [line.partition(b"<RequestId>")[0] for line in lines if not line.startswith(varying)]
