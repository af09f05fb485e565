"""Stored pages on the S3 port. It has the console's host name, and browsers do not keep cookies apart by port."""

import json
from contextlib import asynccontextmanager

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from yarl import URL

from dynafs.api.oidc import RoleSpec
from dynafs.api.spec import Spec
from dynafs.client import DynafsClient
from dynafs.config.endpoint import read_endpoint
from tests.support.console import api, press
from tests.support.managed_node import port_variables, serving
from tests.support.oidc import HOME_POLICY, RealProvider
from tests.support.page.watching import shown_account

pytestmark = pytest.mark.asyncio(loop_scope="session")


@asynccontextmanager
async def node_with_site(folder, **variables):
    """Yield the endpoint of a node whose bucket `site` is public."""
    async with serving(folder / "log", "serve", "--data", folder / "data", **port_variables(), **variables):
        endpoint = read_endpoint(folder / "data")
        async with ClientSession(endpoint.url, headers=bearer(endpoint), raise_for_status=True) as admin:
            await admin.put("/v1/buckets/site", json={})
            await admin.post("/v1/keys/anonymous/allow", json={"bucket": "site", "rights": ["get"]})
        yield endpoint


def bearer(endpoint):
    return {"Authorization": f"Bearer {endpoint.token({})}"}


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def endpoint(tmp_path_factory):
    async with node_with_site(tmp_path_factory.mktemp("site")) as found:
        yield found


@asynccontextmanager
async def new_page(browser, endpoint):
    from tests.support.browser import WAIT_MS_MAX  # noqa: PLC0415

    async with await browser.new_context(base_url=endpoint.url) as context:
        context.set_default_timeout(WAIT_MS_MAX)
        yield await context.new_page()


@pytest_asyncio.fixture(loop_scope="session")
async def page(browser, endpoint):
    async with new_page(browser, endpoint) as opened:
        yield opened


async def visit(page, endpoint, script):
    """Store a page with a script, and open it on the S3 port."""
    html = f"<title>stored</title><script>{script}</script>"
    headers = bearer(endpoint) | {"Content-Type": "text/html"}
    assert (await page.request.put("/v1/files/site/page.html", data=html, headers=headers)).ok
    return await page.goto(f"{endpoint.s3_url}/site/page.html")


def planting(cookie, *paths):
    return "".join(f"document.cookie = {json.dumps(f'{cookie}; Path={path}')};" for path in paths)


async def cookie_of_another_key(endpoint):
    async with ClientSession(endpoint.url, raise_for_status=True) as http:
        key = {"name": "author", "grants": {"site": ["read"]}}
        made = await (await http.post("/v1/keys", json=key, headers=bearer(endpoint))).json()
        login = await http.post("/v1/session", json={"id": made["key"]["id"], "secret": made["secret"]})
        return login.headers["Set-Cookie"].partition(";")[0]


async def log_in_by_form(page, endpoint, expect):
    await page.goto("/ui/keys")
    await page.get_by_label("Access key").fill("token")
    await page.get_by_label("Secret").fill(endpoint.token({}))
    await press(page, "Log in")
    await expect(page.get_by_role("button", name="New key")).to_be_visible()


async def test_a_planted_session_logs_nobody_in(page, endpoint):
    await visit(page, endpoint, planting(await cookie_of_another_key(endpoint), "/"))
    assert "dynafs-session" in await page.evaluate("document.cookie")
    await page.goto("/")
    assert await shown_account(page) == ""


async def test_a_planted_session_does_not_replace_the_own_one(page, endpoint, expect):
    await log_in_by_form(page, endpoint, expect)
    own, cookie = await shown_account(page), await cookie_of_another_key(endpoint)
    await visit(page, endpoint, planting(cookie, "/v1") + planting("dynafs-session=junk", "/v1/session"))
    await page.goto("/")
    assert await shown_account(page) == own
    # As links and pictures are fetched.
    assert await page.evaluate("fetch('/v1/session').then((one) => one.json()).then((one) => one.id)") == "token"
    # A full cookie jar drops even a cookie that scripts cannot overwrite.
    overflow = "for (let i = 0; i < 400; i++) document.cookie = `c${i}=1; Path=/`;"
    await visit(page, endpoint, overflow + planting(cookie, "/"))
    await page.goto("/")
    assert await shown_account(page) in ("", own)


async def test_a_planted_sign_on_logs_nobody_in(page, endpoint, expect):
    provider = RealProvider(f"{endpoint.url}/ui/login/default")
    role = RoleSpec(match={"groups": ("staff",)}, policy=HOME_POLICY)
    async with DynafsClient(endpoint.url, endpoint.token({})) as admin:
        await admin.apply_spec(Spec(providers={"default": provider.spec}, roles={"staff": role}))
    with provider:
        async with ClientSession(endpoint.url, headers={"Origin": endpoint.url}, raise_for_status=True) as author:
            begun = await author.post("/v1/login/default")
            returned = await provider.log_in((await begun.json())["url"], "u1")
        cookie = begun.headers["Set-Cookie"].partition(";")[0]
        await visit(page, endpoint, planting(cookie, "/v1/login/default/finish"))
        await page.goto(str(URL("/ui/login/default").with_query(returned)))
        assert await shown_account(page) == ""
        await expect(page.get_by_role("alert")).to_contain_text("did not begin here")
        # Nor is the cookie in the way of the user's own login.
        await press(page, "Use single sign-on")
        await page.locator("[name=user]").fill("u1")
        await page.keyboard.press("Enter")
        await expect(page.get_by_text("User: alice")).to_be_visible()


async def test_a_page_cannot_use_the_session(page, endpoint, expect):
    await log_in_by_form(page, endpoint, expect)
    await api(page, "PUT", "files/private/secret.txt", "secret")
    script = f"""
        const status = (url, options) =>
            fetch(url, {{credentials: "include", ...options}}).then((one) => one.status, () => 0);
        const key = {{method: "POST", body: '{{"name": "stolen"}}'}}, native = "{endpoint.url}/v1";
        window.outcome = Promise.all([
            document.cookie, status("/private/secret.txt"), status(`${{native}}/files/private/secret.txt`),
            status(`${{native}}/keys`, {{...key, headers: {{"X-Dynafs-Console": "1"}}}}),
            status(`${{native}}/keys`, {{...key, mode: "no-cors"}}),
        ]);"""
    response = await visit(page, endpoint, script)
    assert await page.evaluate("outcome") == ["", 403, 0, 0, 0]
    assert "stolen" not in [key["name"] for key in (await api(page, "GET", "keys"))["keys"]]
    assert not {"content-security-policy", "x-content-type-options"} & response.headers.keys()


async def test_the_sandbox_runs_no_script(browser, tmp_path):
    async with node_with_site(tmp_path, DYNAFS_S3_SANDBOX="true") as endpoint, new_page(browser, endpoint) as page:
        await visit(page, endpoint, "document.title = 'ran'")
        assert await page.title() == "stored"
        native = (await page.request.get("/v1/files/site/page.html")).headers
        async with ClientSession(endpoint.s3_url) as http:
            await page.request.put("/v1/files/site/large", data=bytes(5 << 20), headers=bearer(endpoint))
            # Without unusual fields, a read takes the fast path.
            for path, fields in (
                ("page.html", {}),
                ("page.html", {"Range": "bytes=0-5"}),
                ("page.html", {"If-None-Match": "*"}),
                ("large", {}),
                ("missing", {}),
            ):
                async with http.get(f"/site/{path}", headers=fields) as response:
                    for name in ("content-security-policy", "x-content-type-options"):
                        assert response.headers[name] == native[name], (path, fields)
