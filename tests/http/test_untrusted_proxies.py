"""Policies on addresses behind a proxy that the node does not trust. The tests play that proxy, at 127.0.0.1."""

import pytest
import pytest_asyncio
from aiohttp import ClientSession

from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, document, refused, statement
from tests.support.contract.write_requests import fast_path

pytestmark = pytest.mark.asyncio(loop_scope="module")

OFFICE, OUTSIDER = {"aws:SourceIp": ["127.0.0.0/8", "10.0.0.0/8"]}, "192.0.2.1"
INSIDE = [
    {},
    {"X-Forwarded-For": "10.0.0.7, 10.0.0.8:4711", "X-Forwarded-Proto": "http"},
    {"X-Real-IP": "10.0.0.7"},
    {"Forwarded": f'by={OUTSIDER};For="10.0.0.7:4711", for="[::ffff:10.0.0.8]"'},
]
OUTSIDE = [
    {"X-Forwarded-For": OUTSIDER},
    {"X-Forwarded-For": f"10.0.0.7, {OUTSIDER}"},
    {"X-Forwarded-For": f"{OUTSIDER}, 10.0.0.7"},
    {"X-Forwarded-For": "10.0.0.7", "X-Real-IP": OUTSIDER},
    {"X-Forwarded-For": "10.0.0.7," * 20 + OUTSIDER},
    {"Forwarded": f"proto=http;for={OUTSIDER}"},
    {"Forwarded": "for=_hidden"},
    {"X-Forwarded-For": "unknown"},
    {"Via": "1.1 proxy"},
]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("proxied"), 1) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment):
    name = await deployment.bucket()
    await deployment.admin.client.put(name, "file", b"x")
    return name


@pytest.mark.parametrize(("allowed", "denied"), [
    ({"IpAddress": OFFICE}, None),
    ({"NotIpAddress": {"aws:SourceIp": OUTSIDER}}, None),
    ({}, {"NotIpAddress": OFFICE}),
    ({}, {"IpAddress": {"aws:SourceIp": OUTSIDER}}),
    ({}, {"ForAllValues:IpAddress": {"aws:SourceIp": OUTSIDER}}),
])  # fmt: skip
async def test_every_address_on_the_way_must_be_allowed(deployment, bucket, allowed, denied):
    rules = [statement("Allow", "s3:GetObject", f"{bucket}/*", **allowed)]
    rules += [statement("Deny", "s3:GetObject", f"{bucket}/*", **denied)] if denied else []
    user, path = await deployment.user({}), f"/v1/files/{bucket}/file"
    async with bucket_policy(deployment, bucket, *rules), ClientSession() as stranger:
        for headers in (*INSIDE, *OUTSIDE):
            for url in (deployment.url + path, f"{deployment.s3_url}/{bucket}/file"):
                async with stranger.get(url, headers=headers) as response:
                    assert response.status in ((200,) if headers in INSIDE else (401, 403)), (url, headers)
            request = fast_path(deployment, user, "GET", path, headers)
            await (request if headers in INSIDE else refused(request))


async def test_a_forged_address_opens_nothing_and_the_refusal_names_the_setting(deployment, bucket):
    policy = document(statement("Allow", "s3:*", f"{bucket}/*", IpAddress={"aws:SourceIp": OUTSIDER}))
    user = await deployment.user({}, policy=policy)
    for headers in ({}, {"X-Forwarded-For": OUTSIDER}):
        async with user.http.get(f"/v1/files/{bucket}/file", headers=headers) as response:
            assert (response.status, "http.trusted_proxies" in await response.text()) == (403, bool(headers))


async def test_headers_of_proxies_do_not_matter_without_a_condition_on_addresses(deployment, bucket):
    user = await deployment.user({}, policy=document(statement("Allow", "s3:*", f"{bucket}/*")))
    for headers in OUTSIDE:
        await fast_path(deployment, user, "GET", f"/v1/files/{bucket}/file", headers)
