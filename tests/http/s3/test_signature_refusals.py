"""Each reason to refuse a signature or the body that it covers, in a request that has no other fault."""

import re
from base64 import b64encode
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from hashlib import md5

import pytest
import pytest_asyncio
from botocore.auth import HmacV1QueryAuth, S3SigV4Auth

from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import shared_server

pytestmark = [
    pytest.mark.asyncio(loop_scope="module"),
    pytest.mark.usefixtures("no_refusal_delay"),
]

#: A read and a write on the fast path, and a request on the general path.
REQUESTS = (("GET", "/own/file"), ("PUT", "/own/new"), ("GET", "/own/file?tagging"))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def server(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("signatures")) as running:
        client = await running.client(rights={"own": ("admin",)})
        await client.create_bucket(Bucket="own")
        await client.put_object(Bucket="own", Key="file", Body=b"contents")
        yield running


async def outcome(server, request):
    """Return the code of the error, or "ok"."""
    answer = await request.send(server.url)
    return "ok" if answer.status < 300 else re.search("<Code>(.*)</Code>", answer.body.decode())[1]


async def outcomes(server, scheme, change=lambda request: request):
    return {await outcome(server, change(signed(scheme, *one))) for one in REQUESTS}


@pytest.mark.parametrize(
    ("scheme", "age_minutes", "expected"),
    [
        *((scheme, age, "ok") for scheme in ("v4", "v2") for age in (-14, 14)),
        *((scheme, age, "RequestTimeTooSkewed") for scheme in ("v4", "v2") for age in (-16, 16, 24 * 60)),
        # These links last an hour.
        ("v4-query", -16, "AccessDenied"),
        ("v4-query", -14, "ok"),
        ("v4-query", 59, "ok"),
        ("v4-query", 60.05, "AccessDenied"),
    ],
)
async def test_a_signature_is_valid_only_near_its_time(server, monkeypatch, scheme, age_minutes, expected):
    made = datetime.now(UTC) - timedelta(minutes=age_minutes)
    monkeypatch.setattr("botocore.auth.get_current_datetime", lambda **_: made)
    monkeypatch.setattr("botocore.auth.formatdate", lambda **_: format_datetime(made, usegmt=True))
    assert await outcomes(server, scheme) == {expected}


@pytest.mark.parametrize("scheme", ["v4", "v4-query"])
async def test_an_amazon_header_cannot_be_added(server, scheme):
    assert await outcomes(server, scheme, lambda one: one.with_header("X-Amz-Meta-Added", "1")) == {"AccessDenied"}


async def test_a_link_of_version_2_expires(server, monkeypatch):
    assert await outcomes(server, "v2-query") == {"ok"}
    ended_s = int(datetime.now(UTC).timestamp()) - 1
    monkeypatch.setattr(HmacV1QueryAuth, "_get_date", lambda _: str(ended_s))
    assert await outcomes(server, "v2-query") == {"AccessDenied"}


async def test_a_signature_must_cover_the_host(server, monkeypatch):
    usual = S3SigV4Auth.headers_to_sign

    def without_host(signer, request):
        headers = usual(signer, request)
        del headers["host"]
        return headers

    monkeypatch.setattr(S3SigV4Auth, "headers_to_sign", without_host)
    assert await outcomes(server, "v4") == {"AccessDenied"}


def in_authorization(pattern, new):
    return lambda one: one.with_header("Authorization", re.sub(pattern, new, dict(one.headers)["Authorization"]))


def in_query(old, new):
    return lambda one: one.with_query_text(old, new)


def with_payload(*kinds):
    return lambda one: one.with_header("X-Amz-Content-Sha256", *kinds)


MALFORMED = {
    "key of another day": ("v4", in_authorization(r"/\d{8}/", "/20200101/"), "AuthorizationHeaderMalformed"),
    "another service": ("v4", in_authorization("/s3/", "/sts/"), "AuthorizationHeaderMalformed"),
    "no signed headers": ("v4", in_authorization("SignedHeaders", "Headers"), "AuthorizationHeaderMalformed"),
    "no payload hash": ("v4", with_payload(), "InvalidRequest"),
    "bad payload hash": ("v4", with_payload("abc"), "InvalidArgument"),
    "another algorithm": ("v4-query", in_query("HMAC-SHA256", "HMAC-SHA1"), "AuthorizationQueryParametersError"),
    "no colon": ("v2", in_authorization(":", ""), "InvalidArgument"),
    "bad expiry": ("v2-query", in_query("Expires=", "Expires=x"), "AccessDenied"),
}


@pytest.mark.parametrize(("scheme", "change", "code"), MALFORMED.values(), ids=MALFORMED)
async def test_a_malformed_signature_gets_its_own_error(server, scheme, change, code):
    assert await outcomes(server, scheme, change) == {code}


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({}, "ok"),
        ({"X-Amz-Content-Sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"}, "AccessDenied"),
        ({"X-Amz-Content-Sha256": "abc"}, "InvalidArgument"),
        ({"X-Amz-Decoded-Content-Length": "4"}, "IncompleteBody"),
        ({"X-Amz-Trailer": "x-amz-checksum-crc32"}, "MalformedTrailerError"),
    ],
)
async def test_a_body_in_chunks_must_be_as_announced(server, headers, expected):
    usual = {"X-Amz-Content-Sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "X-Amz-Decoded-Content-Length": "3"}
    request = signed("v2", "PUT", "/own/new", usual | headers, b"3\r\nabc\r\n0\r\n\r\n")
    assert await outcome(server, request) == expected


@pytest.mark.parametrize("target", ["/own/new", "/own/file?tagging"])
async def test_a_signed_body_cannot_be_changed(server, target):
    body = b"<Tagging><TagSet><Tag><Key>k</Key><Value>signed</Value></Tag></TagSet></Tagging>"
    digest = b64encode(md5(body, usedforsecurity=False).digest()).decode()
    for request, code in (
        (signed("v4", "PUT", target, body=body), "XAmzContentSHA256Mismatch"),
        (signed("v2", "PUT", target, {"Content-MD5": digest}, body), "BadDigest"),
    ):
        assert await outcome(server, request) == "ok"
        assert await outcome(server, request._replace(body=body.replace(b"signed", b"edited"))) == code
