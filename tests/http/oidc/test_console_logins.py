"""What a node asks a provider during console logins, and how often."""

import asyncio
import time
from types import SimpleNamespace

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from joserfc import jwk, jwt
from yarl import URL

from dynafs.api.oidc import ProviderSpec, RoleSpec
from dynafs.api.spec import Spec
from tests.support.contract.deployment import deploy
from tests.support.oidc import RealProvider
from tests.support.oidc.site import browser_at


@pytest.fixture
async def nodes(tmp_path):
    async with deploy(tmp_path, 1) as nodes:
        yield nodes


@pytest.fixture
async def provider(nodes):
    """A provider that notes all codes. It accepts `good:NONCE`, and answers UserInfo with its `user_info`."""
    key, seen = jwk.ECKey.generate_key(), SimpleNamespace(codes=[], user_info=None, claims={})

    async def answer(request):
        if request.path == "/user":
            return web.json_response(seen.user_info, status=200 if seen.user_info else 500)
        if request.path != "/token":
            urls = {
                "jwks_uri": "",
                "authorization_endpoint": "",
                "token_endpoint": "/token",
                "userinfo_endpoint": "/user",
            }
            published = {name: issuer + path for name, path in urls.items()}
            return web.json_response({"issuer": issuer, "keys": [key.as_dict(private=False)], **published})
        seen.codes.append(code := (await request.post())["code"])
        if not code.startswith("good:"):
            return web.json_response({"error": "invalid_grant"}, status=400)
        claims = {"iss": issuer, "aud": "c", "sub": "u1", "exp": time.time() + 900, "nonce": code.removeprefix("good:")}
        claims |= seen.claims
        return web.json_response({"id_token": jwt.encode({"alg": "ES256"}, claims, key), "access_token": "opaque"})

    async with RawTestServer(answer) as server:
        issuer = str(server.make_url("")).rstrip("/")
        providers = {"default": ProviderSpec(issuer=issuer, client_id="c")}
        await nodes.admin.client.apply_spec(Spec(providers=providers, roles={"all": RoleSpec(match={"sub": ("*",)})}))
        yield seen


@pytest.fixture
async def browser(nodes):
    async with browser_at(nodes.url) as browser:
        yield browser


async def begin(nodes, browser) -> URL:
    return URL((await (await browser.post(f"{nodes.url}/v1/login/default")).json())["url"])


async def finish(nodes, browser, state, code) -> int:
    async with browser.post(f"{nodes.url}/v1/login/default/finish", json={"state": state, "code": code}) as response:
        return response.status


async def log_in(nodes, browser) -> str:
    query = (await begin(nodes, browser)).query
    assert await finish(nodes, browser, query["state"], f"good:{query['nonce']}") == 204
    return (await (await browser.get(f"{nodes.url}/v1/session")).json())["name"]


async def test_one_state_serves_a_few_times(nodes, provider, browser):
    state = (await begin(nodes, browser)).query["state"]
    assert set(await asyncio.gather(*(finish(nodes, browser, state, f"bad{at}") for at in range(30)))) == {401}
    assert len(provider.codes) == 3
    await log_in(nodes, browser)


async def test_an_address_has_a_budget_of_failures_which_logins_do_not_use(nodes, provider, browser, monkeypatch):
    monkeypatch.setattr("dynafs.http.access.refusals.WINDOW_S", 3600)
    for _ in range(12):
        await log_in(nodes, browser)
    provider.codes.clear()
    statuses = [await finish(nodes, browser, (await begin(nodes, browser)).query["state"], "bad") for _ in range(12)]
    assert (statuses, len(provider.codes)) == ([401] * 10 + [429] * 2, 10)


async def test_strangers_cause_few_listings(nodes, provider, browser, monkeypatch):
    keys, listings = nodes.cluster.nodes["n1"].services.access_keys, []
    stamps = keys.stamps
    monkeypatch.setattr(keys, "stamps", lambda prefix="": listings.append(prefix) or stamps(prefix))
    began_s = time.monotonic()
    for _ in range(100):
        assert await (await browser.get(f"{nodes.url}/v1/login")).json() == {"providers": ["default"]}
    assert len(listings) <= 20 * (1 + (time.monotonic() - began_s) // 5)

    async def ask_for_unknown_provider():
        for _ in range(3):
            assert (await browser.post(f"{nodes.url}/v1/login/unknown")).status == 404

    await asyncio.gather(*(ask_for_unknown_provider() for _ in range(30)))
    assert len(listings) <= 40 * (1 + (time.monotonic() - began_s) // 5)


async def test_user_info_counts_only_for_the_same_user_and_may_fail(nodes, provider, browser):
    names = []
    for provider.user_info in (
        {"sub": "u1", "preferred_username": "al"},
        {"sub": "u2", "preferred_username": "bo"},
        {},
    ):
        names.append(await log_in(nodes, browser))
    assert names == ["al", "u1", "u1"]


@pytest.mark.parametrize(
    ("in_token", "in_user_info", "status"),
    [
        ({"email": "boss@example.com"}, {"email": "boss@example.com", "email_verified": True}, 204),
        ({"email": "boss@example.com"}, {"email": "own@example.com", "email_verified": True}, 403),
        ({"email_verified": True}, {"email": "boss@example.com", "email_verified": False}, 403),
    ],
)
async def test_user_info_vouches_only_for_its_own_email(nodes, provider, browser, in_token, in_user_info, status):
    role = RoleSpec(match={"email": ("boss@example.com",), "email_verified": ("true",)})
    await nodes.admin.client.apply_spec(Spec(roles={"all": role}))
    provider.claims, provider.user_info = in_token, {"sub": "u1", **in_user_info}
    query = (await begin(nodes, browser)).query
    assert await finish(nodes, browser, query["state"], f"good:{query['nonce']}") == status


async def test_groups_that_a_real_provider_sends_only_by_user_info_earn_a_role(nodes, browser):
    with RealProvider(f"{nodes.url}/ui/login/default", uses_user_info=True) as real:
        roles = {"editors": RoleSpec(match={"groups": ("staff",)})}
        await nodes.admin.client.apply_spec(Spec(providers={"default": real.spec}, roles=roles))
        assert await finish(nodes, browser, **await real.log_in(await begin(nodes, browser), "u1")) == 204
    assert (await (await browser.get(f"{nodes.url}/v1/session")).json())["name"] == "alice"
