"""Each reason to refuse a provider's token or a login, in one that has no other fault."""

from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from joserfc import jwk, jwt

from dynafs.core.access.provider import Provider
from dynafs.errors import Unauthorized
from dynafs.http.oidc.login_attempt import LoginAttempt, new_seed
from dynafs.http.oidc.provider_client import ProviderClient
from dynafs.http.oidc.tokens import Token

pytestmark = pytest.mark.everyday

NOW_S = 1_800_000_000
CLOCK = SimpleNamespace(monotonic_s=lambda: 0.0, wall_ms=lambda: NOW_S * 1000, random_bytes=bytes)
KEY = jwk.ECKey.generate_key()


@pytest.fixture
async def verify():
    """Return a function that verifies a token with some claims changed. Without changes, it has passed."""

    async def publish(_):
        return web.json_response({"issuer": issuer, "jwks_uri": issuer, "keys": [KEY.as_dict(private=False)]})

    async def check(changes, key=KEY, algorithm="ES256"):
        claims = {"iss": issuer, "aud": "dynafs", "sub": "user", "iat": NOW_S + 60, "exp": NOW_S + 1}
        await client.verify(Token.parse(jwt.encode({"alg": algorithm}, claims | changes, key)))

    async with RawTestServer(publish) as server:
        issuer = str(server.make_url(""))
        client = ProviderClient(Provider(issuer=issuer, client_id="dynafs"), CLOCK)
        await check({})
        yield check


async def test_wrong_claims(verify):
    for changes, reason in (
        ({"iss": "another"}, "another issuer"),
        ({"aud": "another"}, "or audience"),
        ({"exp": NOW_S}, "has expired"),
        ({"nbf": NOW_S + 61}, "not valid yet"),
        ({"iat": NOW_S + 61}, "not valid yet"),
        ({"sub": ""}, "sub must have"),
        ({"events": {"urn:logout": {}}}, "reports a logout"),
        ({"padding": "x" * 20_000}, "characters"),
    ):
        with pytest.raises(Unauthorized, match=reason):
            await verify(changes)


async def test_wrong_signers(verify):
    with pytest.raises(Unauthorized, match="no key of the provider"):
        await verify({}, jwk.ECKey.generate_key())
    with pytest.raises(Unauthorized, match="must be signed with one of"):
        await verify({}, jwk.OctKey.generate_key(), "HS256")


def test_a_login_needs_its_own_state_within_ten_minutes():
    attempt = LoginAttempt("a cluster's secret", new_seed(CLOCK), "/callback")
    end_ms = (NOW_S + 600) * 1000
    attempt.check(attempt.state, end_ms)
    with pytest.raises(Unauthorized):
        attempt.check(attempt.state, end_ms + 1)
    with pytest.raises(Unauthorized):
        attempt.check(attempt.nonce, end_ms)
