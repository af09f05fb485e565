"""What real SDKs send to STS, and odd tokens."""

import asyncio
import io
import time
import xml.etree.ElementTree as ET
from urllib.parse import urlencode

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from joserfc import jwt
from minio import Minio
from minio.credentials import ClientGrantsProvider, WebIdentityProvider
from urllib3 import PoolManager
from yarl import URL

from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import Spec
from tests.support.contract.deployment import deploy
from tests.support.contract.policies import document, statement
from tests.support.oidc import RealProvider
from tests.support.oidc.site import Site

pytestmark = pytest.mark.asyncio(loop_scope="module")
DAY_S = 86_400


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def site(tmp_path_factory):
    async with deploy(tmp_path_factory.mktemp("sts"), 1) as nodes:
        with RealProvider(nodes.url) as provider:
            site, by_email = Site(nodes, provider), document(statement("Allow", "s3:*", "mail/${jwt:email}/*"))
            role = RoleSpec(match={"sub": ("*",)}, grants={"docs": ("read", "write")}, policy=by_email)
            await site.admin.apply_spec(Spec(providers={"default": provider.spec}, roles={"all": role}))
            await site.admin.put("docs", "a", b"x")
            await site.admin.put("mail", "r0@example.com/a", b"x")
            yield site


@pytest.mark.filterwarnings("ignore:datetime.datetime.utcnow:DeprecationWarning:minio")
@pytest.mark.parametrize("kind", [WebIdentityProvider, ClientGrantsProvider])
async def test_minio_py_logs_in_with_a_token_that_lasts_a_day_and_uploads(site, kind):
    if kind is ClientGrantsProvider:
        grant = await site.provider.service_grant()
    else:
        grant = {"id_token": await site.provider.id_token("u1"), "expires_in": DAY_S}
    assert grant["expires_in"] == DAY_S
    with PoolManager() as http:
        credentials = kind(jwt_provider_func=lambda: grant, sts_endpoint=site.nodes.s3_url, http_client=http)
        client = Minio(URL(site.nodes.s3_url).authority, secure=False, credentials=credentials, http_client=http)
        await asyncio.to_thread(client.put_object, "docs", kind.__name__, io.BytesIO(b"data"), 4)
    assert (await site.ask(await site.session(), f"/v1/files/docs/{kind.__name__}")) == (200, "data")


async def test_a_session_is_shortened_to_twelve_hours(site):
    session = await site.assume(site.provider.signed(), DurationSeconds=7 * DAY_S)
    assert session["Expiration"].timestamp() <= time.time() + DAY_S / 2


@pytest.mark.parametrize("odd", ["\x00", "\x1b", "\uffff"])
@pytest.mark.parametrize("place", ["preferred_username", "sub", "error"])
async def test_the_answer_is_well_formed_with_any_claims(site, place, odd):
    token = site.provider.signed(**{place: f"a{odd}"})
    fields = {"Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": token}
    if place == "error":
        fields[f"TokenCode{odd}"] = ""
    async with ClientSession() as http:
        response = await http.post(site.nodes.s3_url, data=urlencode(fields))
        answer = ET.fromstring(await response.read())
    assert response.status == (400 if place == "error" else 200)
    if place == "preferred_username":
        assert answer.findtext(".//{*}Arn").endswith("/all/someone")


@pytest.mark.parametrize(
    ("claims", "user"),
    [
        ({"email": "r1@example.com", "email_verified": False}, "r1@example.com"),
        ({"email": "R2@Example.com"}, "r2@example.com"), ({"email": "r3@example.com"}, "R3@example.com"),
        ({"upn": "r4@example.com"}, "r4@example.com"),
    ],
)  # fmt: skip
async def test_a_user_is_revoked_by_any_address(site, claims, user):
    token = site.provider.signed(**claims)
    session = await site.assume(token)
    await site.run("oidc", "revoke", user)
    assert await site.status(session, "docs/a") == 401
    assert await site.refusal(token) == "InvalidIdentityToken"


@pytest.mark.parametrize(("verified", "status"), [(True, 200), (False, 403), ("False", 403)])
async def test_an_unverified_email_gives_no_permission(site, verified, status):
    session = await site.session(email="r0@example.com", email_verified=verified)
    assert await site.status(session, "mail/r0@example.com/a") == status


async def test_a_logout_token_is_no_login(site):
    provider = site.provider
    claims = {"iss": provider.issuer, "aud": "dynafs", "sub": "u1", "exp": time.time() + 900}
    for token in (
        provider.signed(events={"http://schemas.openid.net/event/backchannel-logout": {}}),
        jwt.encode({"alg": "RS256", "typ": "logout+jwt"}, claims, provider.key),
    ):
        assert await site.refusal(token) == "InvalidIdentityToken"
    await site.session(events=["a claim of the provider's own"])
