"""Proxies consume headers about the transfer, which some clients sign."""

import asyncio
from urllib.parse import urlsplit

import pytest

from tests.support.native.fast_path import next_response
from tests.support.ports import free_port
from tests.support.reverse_proxies import PROXIES, printed, running
from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import refusal

pytestmark = pytest.mark.usefixtures("no_refusal_delay", "signs_all_headers")

NO_BODY = {"Content-Length": "0"}
CHUNKS = b"3\r\nnew\r\n0\r\n\r\n"


@pytest.fixture
def signs_all_headers(monkeypatch):
    """botocore leaves these out, unlike other signers."""
    monkeypatch.setattr("botocore.auth.SIGNED_HEADERS_BLACKLIST", [])


async def status_of(request, url, body=b""):
    """Send a request with no other headers than its own."""
    target = f"{request.path}?{'&'.join(request.query)}".removesuffix("?")
    lines = [f"{request.method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in request.headers), "\r\n"]
    reader, writer = await asyncio.open_connection("127.0.0.1", urlsplit(url).port)
    try:
        writer.write("\r\n".join(lines).encode() + body)
        while (status := (await next_response(reader, request.method))[0]) == 100:
            pass
        return status
    finally:
        writer.close()


@pytest.mark.parametrize("scheme", ["v4", "v4-query"])
async def test_a_signed_length_of_0_may_be_dropped(two_buckets, scheme):
    server, s3 = two_buckets
    for method, target, status in (
        ("GET", "/aaa/k", 200),
        ("GET", "/aaa?location", 200),
        ("HEAD", "/aaa/k", 200),
        ("POST", "/aaa/k?uploads", 200),
        ("DELETE", "/aaa/k", 204),
    ):
        request = signed(scheme, method, target, NO_BODY).with_header("Content-Length")
        assert await status_of(request, server.url) == status, request
    assert await refusal(s3.get_object(Bucket="aaa", Key="k")) == ("NoSuchKey", 404)


async def test_a_signed_length_admits_no_other_body(two_buckets):
    server, s3 = two_buckets
    empty, longer = (signed("v4-query", "PUT", "/aaa/k", {"Content-Length": length}) for length in "05")
    both = signed("v4-query", "PUT", "/aaa/k", {**NO_BODY, "Transfer-Encoding": "chunked"})
    for request in (empty, longer, both):
        bare = request.with_header("Content-Length").with_header("Transfer-Encoding")
        assert await status_of(bare.with_header("Content-Length", "3"), server.url, b"new") == 403
        assert await status_of(bare.with_header("Transfer-Encoding", "chunked"), server.url, CHUNKS) == 403
    assert await status_of(longer.with_header("Content-Length"), server.url) == 403
    assert await status_of(longer.with_header("Content-Length", "0"), server.url) == 403
    assert await status_of(empty.with_header("Content-Length"), server.url, b"new") in (400, 411)
    assert (await s3.get_object(Bucket="aaa", Key="k"))["Body"] == b"aaa"


@pytest.mark.parametrize(
    ("name", "value", "arrived"),
    [
        ("Expect", "100-continue", ()),
        ("Expect", "100-Continue", ()),
        ("Transfer-Encoding", "chunked", ()),
        ("Connection", "Keep-Alive", ()),
        ("Connection", "keep-alive", ("close",)),
        ("Connection", "close", ("keep-alive",)),
        ("TE", "trailers", ()),
        ("Accept-Encoding", "gzip, deflate", ("gzip, br",)),
    ],
)
async def test_headers_about_one_connection_may_be_replaced(two_buckets, name, value, arrived):
    server, s3 = two_buckets
    request = signed("v4", "PUT", "/aaa/k", {name: value}, b"new")
    assert name.lower() in dict(request.headers)["Authorization"]
    assert (await request.with_header(name, *arrived).send(server.url)).status == 200
    assert (await s3.get_object(Bucket="aaa", Key="k"))["Body"] == b"new"


async def test_other_signed_headers_must_arrive(two_buckets):
    server, _ = two_buckets
    for name, value in (("Range", "bytes=0-0"), ("If-Match", "*"), ("Content-Type", "a/b"), ("Keep-Alive", "300")):
        request = signed("v4", "GET", "/aaa/k", {name: value, **NO_BODY, "Connection": "keep-alive"})
        for dropped in (name, "Content-Length", "Connection"):
            request = request.with_header(dropped)
        assert await status_of(request, server.url) == 403, name


@pytest.mark.parametrize("name", PROXIES)
async def test_behind_the_proxies_of_the_manual(two_buckets, name, tmp_path):
    (server, s3), own = two_buckets, free_port()
    http_ports = [free_port(), *[server.cluster.http_ports["n1"]] * 3]
    text, url = printed(name, [own, *[urlsplit(server.url).port] * 3], http_ports), f"http://127.0.0.1:{own}"
    usual = {"Connection": "keep-alive", "TE": "trailers", "Accept-Encoding": "identity"}
    async with running(name, text, tmp_path / name, [own]):
        for more in ({}, usual):
            for method, status in (("GET", 200), ("HEAD", 200), ("DELETE", 204)):
                assert await status_of(signed("v4", method, "/aaa/k", NO_BODY | more), url) == status, (method, more)
            framing = {"Expect": "100-continue", "Transfer-Encoding": "chunked"}
            assert await status_of(signed("v4", "PUT", "/aaa/k", framing | more, b"new"), url, CHUNKS) == 200
    assert (await s3.get_object(Bucket="aaa", Key="k"))["Body"] == b"new"
