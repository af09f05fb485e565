"""What a node tells a client about its addresses, depending on how that client reached it."""

import asyncio
from contextlib import closing
from functools import partial

import boto3
import pytest
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError

from dynafs.config.loading import parse_settings
from dynafs.http.native.endpoints import endpoints_seen_from
from tests.support.ports import free_port

pytestmark = pytest.mark.everyday

TOKEN = "a-token-of-good-length"
ADVERTISING = {"advertise": "a.example:7400"}


def settings_of(advertise="", s3=None, **http):
    return parse_settings(
        {
            "node": {"data_dir": "unused", "advertise": advertise},
            "cluster": {"n": 1, "secret": "s" * 16},
            "http": {"listen": "0.0.0.0:8080", "token": TOKEN, "allow_plain": True, **http},
            "s3": {"listen": "0.0.0.0:8480", **(s3 or {})},
        }
    )


@pytest.mark.parametrize(
    ("settings", "origin", "url", "s3_url", "is_guessed"),
    [
        ({}, "http://localhost:8080", None, "http://localhost:8480", False),
        ({}, "http://[2001:db8::1]:8080", None, "http://[2001:db8::1]:8480", False),
        (ADVERTISING, "http://127.0.0.1:8080", "http://a.example:8080", "http://a.example:8480", False),
        (ADVERTISING, "http://all.example:8080", None, "http://all.example:8480", False),
        ({"s3": {"listen": "192.0.2.1:9000"}}, "http://a.example:8080", None, "http://192.0.2.1:9000", False),
        ({"s3": {"listen": ""}}, "http://a.example:8080", None, "", False),
        # Mapped ports, a proxy.
        (ADVERTISING, "http://localhost:18080", None, "http://localhost:8480", True),
        ({}, "https://files.example", None, "http://files.example:8480", True),
        ({"s3": {"domains": ["s3.example"]}}, "https://files.example", None, "https://s3.example", True),
        ({"s3": {"public_url": "http://localhost:9"}}, "http://localhost:18080", None, "http://localhost:9", False),
        # This host would be taken for a bucket.
        ({"s3": {"domains": ["s3.example"]}}, "http://ui.s3.example:8080", None, "http://s3.example:8480", False),
    ],
)  # fmt: skip
def test_addresses_follow_the_way_that_the_client_came(settings, origin, url, s3_url, is_guessed):
    found = endpoints_seen_from(settings_of(**settings), *origin.split("://"))
    assert (found.url, found.s3_url, found.is_s3_url_guessed) == (url or origin, s3_url, is_guessed)


@pytest.mark.parametrize("host", ["", "a b", "a:b"])
def test_an_unusable_host_header_gets_the_advertised_addresses(host):
    found = endpoints_seen_from(settings_of("a.example:7400"), "http", host)
    assert (found.url, found.s3_url) == ("http://a.example:8080", "http://a.example:8480")


async def test_only_callers_with_a_key_are_told(make_cluster, session):
    s3_port = free_port()
    cluster = make_cluster(count=1, n=1, r=1, w=1, http={"token": TOKEN}, s3={"listen": f"127.0.0.1:{s3_port}"})
    await cluster.launch("n1")
    url, key = f"{cluster.url()}/v1/session", {"Authorization": f"Bearer {TOKEN}"}
    assert (await (await session.get(url)).json())["endpoints"] is None
    assert (await (await session.get(url, headers=key)).json())["endpoints"] == {
        "url": cluster.url(),
        "s3_url": f"http://127.0.0.1:{s3_port}",
        "s3_region": "us-east-1",
        "s3_domains": [],
        "is_s3_url_guessed": False,
        "has_own_authority": False,
    }
    forwarded = {"X-Forwarded-Host": "files.example", "X-Forwarded-Proto": "https"}
    found = (await (await session.get(url, headers=key | forwarded)).json())["endpoints"]
    assert (found["url"], found["is_s3_url_guessed"]) == ("https://files.example", True)


@pytest.mark.parametrize("has_s3", [True, False])
async def test_s3_clients_at_the_port_of_the_console_are_sent_on(make_cluster, session, has_s3):
    s3_port = free_port()
    cluster = make_cluster(count=1, n=1, r=1, w=1, s3={"listen": f"127.0.0.1:{s3_port}" if has_s3 else ""})
    await cluster.launch("n1")
    wanted = f"S3 clients use port {s3_port}" if has_s3 else "set s3.listen"
    for version in ("s3v4", "s3", UNSIGNED):
        client = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=cluster.url(),
            aws_access_key_id="a",
            aws_secret_access_key="b",
            config=Config(signature_version=version),
        )
        with closing(client) as s3:
            for call in (s3.list_buckets, partial(s3.put_object, Bucket="photos", Key="a", Body=b"a")):
                with pytest.raises(ClientError, match=f"InvalidRequest.*{wanted}"):
                    await asyncio.to_thread(call)
            link = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": "a"})
        if version is not UNSIGNED:
            assert wanted in await (await session.get(link)).text()
    signed = {"Authorization": "AWS4-HMAC-SHA256 Credential=a"}
    assert wanted in (await session.head(f"{cluster.url()}/photos/", headers=signed)).reason
    assert (await session.get(f"{cluster.url()}/healthz", headers=signed)).status == 200
