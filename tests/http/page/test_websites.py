"""Sites in a browser whose user is logged in to the console."""

import pytest
import pytest_asyncio
from aiohttp import ClientSession

from tests.support.console import press
from tests.support.page.watching import shown_account
from tests.support.s3.servers import SECRET, TOKEN
from tests.support.websites import CONSOLE, DOMAIN, serving_sites

pytestmark = pytest.mark.asyncio(loop_scope="session")
FILES = {
    "index.html": '<!doctype html><h1></h1><a href="docs">Docs</a><script type="module" src="app.js"></script>',
    "app.js": 'document.querySelector("h1").textContent = await (await fetch("title.json")).json();',
    "title.json": '"Home"',
    "docs/index.html": '<!doctype html><link rel="stylesheet" href="a.css"><h1>Docs</h1><a href="gone">Gone</a>',
    "docs/a.css": "h1 { font-size: 50px }",
    "404.html": "<!doctype html><h1>Lost</h1>",
}
#: Returns the cookies that the page found, and what it got from the console's host and from its own.
TRYING = """async ([origin, cookie, domains]) => {
    const found = document.cookie, key = {method: "POST", body: '{"name": "of the page"}'};
    const status = (url, more) => fetch(url, {credentials: "include", ...more}).then((one) => one.status, () => 0);
    const statuses = await Promise.all([
        status("/v1/keys"), status(`${origin}/v1/keys`), status(`${origin}/v1/keys`, {...key, mode: "no-cors"}),
        status(`${origin}/v1/keys`, {...key, headers: {"X-Dynafs-Console": "1"}}),
    ]);
    for (const domain of domains) document.cookie = `${cookie}; Path=/; Domain=${domain}`;
    return [found, ...statuses];
}"""


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def sites(tmp_path_factory):
    async with serving_sites(tmp_path_factory.mktemp("sites")) as made:
        yield made


def console_of(sites):
    return sites.cluster.url().replace("127.0.0.1", CONSOLE)


@pytest_asyncio.fixture(loop_scope="session")
async def page(browser, sites):
    from tests.support.browser import WAIT_MS_MAX  # noqa: PLC0415

    async with await browser.new_context(base_url=console_of(sites)) as context:
        context.set_default_timeout(WAIT_MS_MAX)
        opened = await context.new_page()
        await opened.goto("/")
        await opened.get_by_label("Access key").fill("token")
        await opened.get_by_label("Secret").fill(TOKEN)
        await press(opened, "Log in")
        await opened.locator(".account > span").wait_for()
        yield opened


async def test_the_console_links_to_a_site_that_works(page, sites, expect):
    bucket = await sites.publish(FILES)
    await page.goto(f"/ui/buckets/{bucket}")
    async with page.context.expect_page() as opening:
        await page.get_by_role("link", name=f"http://{bucket}.{DOMAIN}:{sites.port}/").click()
    site = await opening.value
    await expect(site.get_by_role("heading")).to_have_text("Home")
    await site.get_by_role("link", name="Docs").click()
    await expect(site.get_by_role("heading", name="Docs")).to_have_css("font-size", "50px")
    async with site.expect_response("**/docs/gone") as missing:
        await site.get_by_role("link", name="Gone").click()
    await expect(site.get_by_role("heading")).to_have_text("Lost")
    assert (await missing.value).status == 404


@pytest.mark.parametrize(("host", "cookies"), [("www.other.localhost", 1), ("www.store.localhost", 2)])
async def test_a_site_cannot_read_set_or_use_the_session(page, sites, host, cookies):
    """A sibling of the console's host can add a cookie, which the console ignores."""
    own, console = await shown_account(page), console_of(sites)
    async with ClientSession(sites.cluster.url(), raise_for_status=True) as author:
        login = await author.post("/v1/session", json={"id": "tester", "secret": SECRET})
    await sites.publish(FILES, bucket=host)
    await page.goto(f"http://{host}:{sites.port}/")
    arguments = [console, login.headers["Set-Cookie"].partition(";")[0], [CONSOLE, "store.localhost", "localhost"]]
    assert await page.evaluate(TRYING, arguments) == ["", 404, 0, 0, 0]
    assert list((await sites.client.export_spec()).access_keys) == ["tester"]
    assert len(await page.context.cookies(console)) == cookies
    await page.goto("/")
    assert await shown_account(page) == own


@pytest.mark.parametrize("port", ["s3", "website"])
async def test_a_page_can_fetch_a_picture_that_it_has_shown(browser, sites, port):
    """The browser has cached the response for the `img`, whose request had no Origin."""
    application = await sites.publish()
    bucket = await sites.publish()
    picture = '<svg xmlns="http://www.w3.org/2000/svg" width="1" height="1"/>'
    name = {"Bucket": bucket, "Key": "a.svg"}
    await sites.s3.put_object(**name, Body=picture, ContentType="image/svg+xml", CacheControl="max-age=3600")
    rules = {"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]}
    await sites.s3.put_bucket_cors(Bucket=bucket, CORSConfiguration=rules)
    urls = {
        "s3": await sites.s3.generate_presigned_url("get_object", name),
        "website": f"http://{bucket}.{DOMAIN}:{sites.port}/a.svg",
    }
    script = """async (src) => {
        await Object.assign(new Image(), {src}).decode();
        return (await fetch(src)).text();
    }"""
    async with await browser.new_page() as page:
        await page.goto(f"http://{application}.{DOMAIN}:{sites.port}/")
        assert await page.evaluate(script, urls[port]) == picture
