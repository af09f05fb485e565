"""A browser shows what a link shares, and other sites get nothing beyond that."""

import asyncio
import io
import wave
from contextlib import asynccontextmanager

import pytest
import pytest_asyncio
from aiohttp import ClientSession, web
from aiohttp.test_utils import RawTestServer

from tests.support.local_cluster import LocalCluster
from tests.support.ports import free_port

pytestmark = pytest.mark.asyncio(loop_scope="session")

TOKEN = "the-token-of-the-link-tests"
SCRIPT = "document.documentElement.id = 'ran'"
SVG = f'<svg xmlns="http://www.w3.org/2000/svg" width="8" height="8"><script>{SCRIPT}</script></svg>'
#: Hosts of the node and of the other page. Another port of the same host gets the console's cookie. To a name without
#: TLS, browsers send no Sec-Fetch-Site, so only the headers of the response protect it.
HOSTS = [("127.0.0.1", "localhost"), ("127.0.0.1", "127.0.0.1"), ("node.test", "node.test")]
RECORD_FILM = """async () => {
    const canvas = document.createElement("canvas"), pen = canvas.getContext("2d"), parts = [];
    const recorder = new MediaRecorder(canvas.captureStream(), {mimeType: "video/webm;codecs=vp8"});
    const drawing = setInterval(() => pen.fillRect(performance.now() % 300, 0, 9, 9), 20);
    recorder.ondataavailable = ({data}) => data.size && parts.push(data) === 5 && recorder.stop();
    recorder.start(50);
    await new Promise((resolve) => (recorder.onstop = resolve));
    clearInterval(drawing);
    return [...new Uint8Array(await new Blob(parts).arrayBuffer())];
}"""
EMBED = """([tag, src]) => new Promise((resolve) => {
    const element = Object.assign(document.createElement(tag), {src, preload: "auto"});
    element.onload = element.onloadeddata = () => resolve(true);
    element.onerror = () => resolve(false);
    document.body.append(element);
})"""


class Site:
    """A node that has the same objects in its buckets `private` and `public`."""

    def __init__(self, admin, url, s3_url):
        self.admin = admin
        self.url = url
        self.s3_url = s3_url

    def at(self, host):
        return self.url.replace("127.0.0.1", host)

    async def link(self, path, host="127.0.0.1"):
        response = await self.admin.post("/v1/signed-urls", json={"bucket": "private", "path": path})
        return f"{self.at(host)}/v1/{(await response.json())['url'].partition('/v1/')[2]}"


@asynccontextmanager
async def running_site(folder, objects, token):
    s3 = {"listen": f"127.0.0.1:{free_port()}", "sandbox": True}
    http = {"token": token, "allowed_hosts": ("node.test",)}
    cluster = LocalCluster(folder, count=1, n=1, r=1, w=1, timeouts={"request_s": 30.0}, http=http, s3=s3)
    await cluster.launch("n1")
    try:
        url = cluster.url("n1")
        options = {"headers": {"Authorization": f"Bearer {TOKEN}"}, "skip_auto_headers": ["Content-Type"]}
        async with ClientSession(url, raise_for_status=True, **options) as admin:
            for name, data in objects.items():
                await admin.put(f"/v1/files/private/{name}", data=data)
                await admin.put(f"/v1/files/public/{name}", data=data)
            await admin.post("/v1/keys/anonymous/allow", json={"bucket": "public", "rights": ["get"]})
            yield Site(admin, url, f"http://{s3['listen']}")
    finally:
        await cluster.stop()


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def objects(browser):
    sound = io.BytesIO()
    with wave.open(sound, "wb") as writer:
        writer.setparams((1, 2, 48_000, 0, "NONE", ""))
        writer.writeframes(bytes(900_000))
    async with await browser.new_page() as page:
        return {
            "a.webm": bytes(await page.evaluate(RECORD_FILM)),
            "a.wav": sound.getvalue(),
            "a.png": await page.screenshot(),
            "a.svg": SVG,
            "a.js": SCRIPT,
            "a.html": f"<script>{SCRIPT}</script>",
            "a.txt": "Grüße",
            "a.md": "Grüße",
        }


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def site(tmp_path_factory, objects):
    async with running_site(tmp_path_factory.mktemp("links"), objects, TOKEN) as running:
        yield running


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def other_port():
    """Return the port of another site."""

    async def respond(_):
        return web.Response(text="<p>another site", content_type="text/html")

    async with RawTestServer(respond) as server:
        yield server.port


@pytest_asyncio.fixture(loop_scope="session")
async def page(browser):
    async with await browser.new_page() as opened:
        yield opened


@pytest.mark.parametrize("name", ["a.webm", "a.wav"])
@pytest.mark.parametrize("way", ["link", "public", "sandboxed-s3"])
async def test_media_play(page, site, name, way):
    urls = {
        "link": await site.link(name),
        "public": f"{site.url}/v1/files/public/{name}",
        "sandboxed-s3": f"{site.s3_url}/public/{name}",
    }
    # A browser replaces the headers in its cache by those of a 304.
    whole = await page.request.get(urls[way])
    unchanged = await page.request.get(urls[way], headers={"If-None-Match": whole.headers["etag"]})
    assert unchanged.headers["content-security-policy"] == whole.headers["content-security-policy"]
    logged = []
    page.on("console", lambda one: logged.append(one.text))
    for load in (lambda: page.goto(urls[way]), page.reload):
        await load()
        player = page.locator("video")
        await player.evaluate("(one) => { one.muted = true; one.play(); }")
        # No script runs in the page, not even a callback, so it is polled from here.
        async with asyncio.timeout(45):
            while not await player.evaluate("(one) => one.currentTime"):
                assert not [one for one in logged if "Content Security Policy" in one]


@pytest.mark.parametrize("name", ["a.txt", "a.md"])
async def test_text_is_readable(page, site, name):
    await page.goto(await site.link(name))
    assert await page.evaluate("document.body.innerText") == "Grüße"


async def test_text_from_the_console_is_readable(page, site, tmp_path, expect):
    from tests.support.browser import drop_files, log_in  # noqa: PLC0415

    (tmp_path / "dropped.txt").write_bytes("Grüße".encode())
    async with await page.context.browser.new_page(base_url=site.url) as console:
        await log_in(console.context, TOKEN)
        await console.goto("/ui/files/private/")
        await expect(console.get_by_text("a.txt")).to_be_visible()
        async with console.expect_response(lambda one: one.request.method == "PUT"):
            await drop_files(console, tmp_path / "dropped.txt")
    await page.goto(await site.link("dropped.txt"))
    assert await page.evaluate("document.body.innerText") == "Grüße"


@pytest.mark.parametrize(("host", "other_host"), HOSTS)
async def test_other_sites_embed_shared_and_public_media(page, site, other_port, host, other_host):
    await page.goto(f"http://{other_host}:{other_port}")
    for tag, name in (("img", "a.png"), ("img", "a.svg"), ("video", "a.webm"), ("audio", "a.wav")):
        public = f"{site.at(host)}/v1/files/public/{name}"
        for url in (await site.link(name, host), public, f"{public}?v=3"):
            assert await page.evaluate(EMBED, [tag, url]), url


@pytest.mark.parametrize("kind", ["text/html", "image/svg+xml", "video/webm;a=b,text/html", "video/a+xml"])
async def test_documents_stay_sandboxed(page, site, kind):
    for bucket in ("private", "public"):
        await site.admin.put(f"/v1/files/{bucket}/page", data=SVG, headers={"Content-Type": kind})
    for url in (await site.link("page"), f"{site.url}/v1/files/public/page", f"{site.s3_url}/public/page"):
        assert (await page.request.get(url)).headers["content-security-policy"].startswith("sandbox;")
        if kind != "video/a+xml":  # Chromium downloads it
            await page.goto(url)
            assert await page.evaluate("[document.documentElement.id, origin]") == ["", "null"]


@pytest.mark.parametrize(("host", "other_host"), HOSTS)
async def test_other_sites_neither_run_nor_read_what_is_shared(page, site, other_port, host, other_host):
    await page.goto(f"http://{other_host}:{other_port}")
    for url in (await site.link("a.js", host), f"{site.at(host)}/v1/files/public/a.js"):
        assert not await page.evaluate(EMBED, ["script", url])
        assert not await page.evaluate("(url) => fetch(url).then(() => true, () => false)", url)


async def assert_only_the_link_shows(page, site, host, other_url):
    """Check the image in `private`, which the browser may open without a link."""
    url = f"{site.at(host)}/v1/files/private/a.png"
    assert (await page.goto(url)).ok
    await page.goto(other_url)
    other_signature = (await site.link("a.svg")).partition("?")[2]
    for query in ("", "?v=3", "?signature=", "?nosignature=1", f"?{other_signature}"):
        assert not await page.evaluate(EMBED, ["img", url + query]), query
    assert await page.evaluate(EMBED, ["img", await site.link("a.png", host)])


@pytest.mark.parametrize(("host", "other_host"), HOSTS)
async def test_other_sites_cannot_use_the_login(page, site, other_port, host, other_host):
    await page.goto(site.at(host))
    log_in = "(key) => fetch('/v1/session', {method: 'POST', body: JSON.stringify(key)}).then((one) => one.ok)"
    assert await page.evaluate(log_in, {"id": "token", "secret": TOKEN})
    await assert_only_the_link_shows(page, site, host, f"http://{other_host}:{other_port}")


async def test_other_sites_cannot_use_a_node_without_keys(page, objects, other_port, tmp_path):
    async with running_site(tmp_path, objects, token="") as site:
        for host, other_host in HOSTS:
            await assert_only_the_link_shows(page, site, host, f"http://{other_host}:{other_port}")
