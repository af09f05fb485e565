"""Each reason to refuse a signature, in a request that has no other fault."""

import re
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import pytest
import pytest_asyncio

from tests.s3.conftest import shared_server
from tests.s3.raw_requests import signed

pytestmark = [
    pytest.mark.everyday,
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
