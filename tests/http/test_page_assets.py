"""The files of the console, as a browser gets them."""

import gzip
import re
from urllib.parse import urljoin

from aiohttp import ClientSession

from dynafs.http.page import Assets

WEIGHT_BYTES_MAX = 260_000


async def test_console_is_served_without_a_token(make_cluster, session: ClientSession) -> None:
    """The page asks for a key; its files hold nothing to protect. Everything else still needs the token."""
    # A node without its peers waits this long for them before it finds that it has no quorum.
    cluster = make_cluster(http={"token": "a-token-of-good-length"}, timeouts={"request_s": 0.5})
    await cluster.launch("n1")
    async with session.get(f"{cluster.url()}/", headers={"Accept-Encoding": "gzip;q=0"}) as response:
        assert (response.status, response.url.path) == (200, "/ui/files/")
        assert "unsafe" not in response.headers["Content-Security-Policy"]
        assert response.headers["Cache-Control"] == "no-cache"
        page = await response.text()
    for address in re.findall(r'(?:href|src)="([^"]+)"', page):
        async with session.get(urljoin(f"{cluster.url()}/ui/files/", address)) as response:
            assert response.status == 200
            assert "immutable" in response.headers["Cache-Control"]
    async with session.get(f"{cluster.url()}/v1/files") as response:
        assert response.status == 401


async def test_only_people_get_a_page_for_an_unknown_address(make_cluster, session: ClientSession) -> None:
    """A browser opens addresses with `Accept: text/html`. Scripts get JSON, and so does everything below /v1/."""
    cluster = make_cluster()
    await cluster.launch("n1")
    browser, script = {"Accept": "text/html,application/xhtml+xml,*/*;q=0.8"}, {"Accept": "*/*"}
    for path, headers, kind in (
        ("/nowhere", browser, "text/html"),
        ("/nowhere", script, "application/json"),
        ("/v1/nowhere", browser, "application/json"),
    ):
        async with session.get(cluster.url() + path, headers=headers) as response:
            assert (response.status, response.content_type) == (404, kind)
    async with session.get(f"{cluster.url()}/healthz", headers=browser) as response:
        assert response.status == 200


async def test_page_of_another_build_goes_on(make_cluster, session: ClientSession) -> None:
    """While nodes are upgraded a page may ask for modules of the build before; they are not kept by the browser."""
    cluster = make_cluster()
    await cluster.launch("n1")
    async with session.get(f"{cluster.url()}/ui/assets/earlier/js/main.js") as response:
        assert (response.status, response.headers["Cache-Control"]) == (200, "no-cache")
    for path in ("earlier/js/nothing.js", "earlier/index.html", "earlier/../assets.py"):
        async with session.get(f"{cluster.url()}/ui/assets/{path}") as response:
            assert response.status == 404


def test_console_is_light() -> None:
    """All of it together, compressed."""
    assets = Assets()
    weight_bytes = sum(len(asset.packed or asset.data) for asset in assets.values())
    assert 10_000 < weight_bytes < WEIGHT_BYTES_MAX
    assert all(gzip.decompress(asset.packed) == asset.data for asset in assets.values() if asset.packed)


def test_every_module_imports_files_that_exist() -> None:
    """A wrong path shows only when a browser loads the module."""
    assets = Assets()
    for path, asset in assets.items():
        for target in re.findall(r'^import .*? from "([^"]+)";$', asset.data.decode("utf-8", "replace"), re.MULTILINE):
            parts = path.split("/")[:-1]
            for step in target.split("/"):
                if step == "..":
                    parts.pop()
                elif step != ".":
                    parts.append(step)
            assert "/".join(parts) in assets, f"{path} imports {target}"


async def test_a_root_adds_no_attribute_to_the_cookie(make_cluster, session: ClientSession) -> None:
    cluster = make_cluster()
    await cluster.launch("n1")
    for root, path in (("/a/b", "/a/b/"), ("/a;Domain=test", "/"), ("a", "/")):
        async with session.delete(f"{cluster.url()}/v1/session", headers={"X-Dynafs-Root": root}) as response:
            assert f"; Path={path}; Max-Age=0;" in response.headers["Set-Cookie"]
