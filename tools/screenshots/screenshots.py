#!/usr/bin/env python3
"""Take the pictures of the console that the documentation shows, from a real cluster.

    tools/dev docs screenshots                  write dynafs/docs/images
    tools/dev docs screenshots --review DIR     every view in both colour schemes, wide and narrow, to look at

Needs Chromium on this machine.
"""

import argparse
import asyncio
import base64
import re
import sys
import tempfile
from pathlib import Path
from typing import Any

import aiohttp
from playwright.async_api import Browser, Page, expect

from tests.support.browser import ORDERLY_REQUESTS, find_chromium, log_in, open_chromium
from tests.support.console import loaded
from tests.support.processes import QUICK_HEALING
from tools.screenshots import sample
from tools.stress.growth import GrowingCluster

IMAGES = Path(__file__).resolve().parents[2] / "dynafs/docs/images"
TOKEN = "the-token-of-the-pictures"
QUALITY = 80
WIDE, NARROW, NARROWEST = {"width": 1200, "height": 720}, {"width": 390, "height": 780}, {"width": 360, "height": 720}
VIEWS = {
    "buckets": "files/", "folder": "files/photos/", "photos": "files/photos/Lake%202026/", "transfers": "transfers",
    "cluster": "cluster", "change": "cluster/change", "node": "nodes/n2", "activity": "activity", "keys": "keys",
    "settings": "buckets/photos", "sign-on": "keys/sign-on", "missing": "files/missing/", "nowhere": "../nowhere",
}  # fmt: skip
ZONES = {"n1": "east", "n2": "west", "n3": "north", "n4": "south"}
#: Slow enough that the picture shows uploads under way.
UPLOAD_BYTES_PER_S = 900_000
JOIN_MS_MAX, HINTED_FILES = 120_000, 40


class ZonedCluster(GrowingCluster):
    """Nodes in different zones, which need a key."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, room=len(ZONES), healing=QUICK_HEALING | {"trash_keep_s": 259_200.0})
        self.environment = {name: {"DYNAFS_HTTP_TOKEN": TOKEN} for name in ZONES}

    def add_sections(self, config: Path) -> None:
        """Write the zones into a node's settings, too."""
        super().add_sections(config)
        member = re.compile(r'(node = "(n\d)"\naddress = .*\nzone = )".*"')
        text = member.sub(lambda found: f'{found[1]}"{ZONES[found[2]]}"', config.read_text())
        config.write_text(
            re.sub(r'^(listen = .*\nzone = )".*"', rf'\1"{ZONES[config.stem]}"', text, flags=re.MULTILINE)
        )


class Studio:
    """A cluster with the sample in it, and a browser to look at it with."""

    def __init__(self, browser: Browser, cluster: ZonedCluster, folder: Path) -> None:
        self.browser, self.cluster, self.folder = browser, cluster, folder

    def session(self) -> aiohttp.ClientSession:
        """Return an HTTP session that may do everything."""
        headers = {"Authorization": f"Bearer {TOKEN}"}
        return aiohttp.ClientSession(self.cluster.url("n1"), headers=headers, raise_for_status=True)

    async def fill(self) -> None:
        """Store the sample, and make two keys."""
        async with self.session() as session:
            async for path, content_type, data in sample.files(self.browser):
                await session.put(f"/v1/files/{path}", data=data, headers={"Content-Type": content_type})
            reader, editor = {"*": ["read"]}, {"photos": ["read"], "reports": ["read", "write"]}
            for name, grants in (("backup", reader), ("website", editor)):
                await session.post("/v1/keys", json={"name": name, "grants": grants})

    async def open(self, view: str, size: Any = WIDE, scheme: Any = "light", scale: float = 1.5) -> Page:
        """Return a page that shows a view."""
        context = await self.browser.new_context(
            base_url=self.cluster.url("n1"), viewport=size, color_scheme=scheme, device_scale_factor=scale
        )
        await context.add_init_script(ORDERLY_REQUESTS)
        await log_in(context, TOKEN)
        page = await context.new_page()
        await page.goto(f"/ui/{view}")
        await loaded(page)  # the network is never idle, since a folder watches for changes
        return page

    async def shoot(self, page: Page, name: str) -> None:
        """Write a picture of the page as WebP, and close the page."""
        await page.evaluate("Promise.allSettled([...document.images].map((image) => image.decode()))")
        session = await page.context.new_cdp_session(page)
        scale = await page.evaluate("devicePixelRatio")
        clip = {"x": 0, "y": 0, **page.viewport_size, "scale": scale}
        taken = await session.send("Page.captureScreenshot", {"format": "webp", "quality": QUALITY, "clip": clip})
        path = self.folder / f"{name}.webp"
        path.write_bytes(base64.b64decode(taken["data"]))
        print(f"{path}: {path.stat().st_size / 1000:.0f} kB")
        await page.context.close()


async def shoot_files(studio: Studio) -> None:
    """A photo beside its folder, while others are on their way."""
    page = await studio.open(VIEWS["photos"])
    await page.get_by_role("row", name="IMG_4104.jpg").click()
    painter = await studio.browser.new_page()
    photos = [
        {"name": f"IMG_{4200 + i}.jpg", "mimeType": "image/jpeg", "buffer": await sample.paint(painter, 90 + i)}
        for i in range(12)
    ]
    await painter.close()
    network = await page.context.new_cdp_session(page)
    limits = {"offline": False, "latency": 0, "downloadThroughput": -1, "uploadThroughput": UPLOAD_BYTES_PER_S}
    await network.send("Network.emulateNetworkConditions", limits)
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(photos)
    await expect(page.locator(".tray")).to_contain_text("Uploading 8 files")
    await studio.shoot(page, "files")


async def shoot_phone(studio: Studio) -> None:
    """The same photo on a phone, in the dark."""
    page = await studio.open(VIEWS["photos"], NARROW, "dark", scale=2)
    await page.get_by_role("row", name="IMG_4102.jpg").click()
    await expect(page.locator(".holders li, .chunks tr")).not_to_have_count(0)
    await studio.shoot(page, "phone")


async def shoot_history(studio: Studio) -> None:
    """One photo was overwritten and two were deleted."""
    folder = "/v1/files/photos/Lake%202026"
    async with studio.session() as session:
        await session.put(f"{folder}/IMG_4104.jpg", data=b"", headers={"Content-Type": "image/jpeg"})
        for name in ("IMG_4102.jpg", "IMG_4106.jpg"):
            await session.delete(f"{folder}/{name}")
    page = await studio.open(f"{VIEWS['photos']}?deleted=true", {"width": 1200, "height": 760})
    await page.get_by_role("row", name="IMG_4104.jpg").click()
    await page.get_by_role("button", name="History").click()
    await page.locator(".file-history summary").nth(1).click()
    await expect(page.locator(".file-history img")).to_have_js_property("complete", value=True)
    await studio.shoot(page, "history")


async def shoot_access(studio: Studio) -> None:
    """A folder that is public, and that one key may write to."""
    folder = "photos/Lake 2026/"
    async with studio.session() as session:
        await session.post("/v1/keys", json={"name": "camera", "grants": {folder: ["read", "write"]}})
        await session.post("/v1/keys/anonymous/allow", json={"bucket": folder, "rights": ["get"]})
    page = await studio.open(VIEWS["photos"])
    await page.get_by_role("button", name="Access").click()
    await expect(page.get_by_role("dialog")).to_contain_text("camera")
    await studio.shoot(page, "access")


async def shoot_policy(studio: Studio) -> None:
    """A bucket's policy with a misspelled action."""
    page = await studio.open("buckets/reports", {"width": 1200, "height": 660})
    for name in ("Edit Policy", "Public folder"):
        await page.get_by_role("button", name=name).click()
    editor = page.get_by_role("textbox", name="Policy")
    await editor.fill((await editor.input_value()).replace("GetObject", "GetObjects"))
    await expect(page.locator("mark")).to_be_visible()
    await studio.shoot(page, "policy")


async def shoot_change(studio: Studio) -> None:
    """A fourth node is to join: what that takes."""
    await studio.cluster.add()
    page = await studio.open("cluster/change", {"width": 1200, "height": 800})
    await page.get_by_role("button", name="Add n4").click()
    await expect(page.locator(".losses li")).not_to_have_count(0)
    await studio.shoot(page, "change")


async def shoot_cluster(studio: Studio) -> None:
    """The fourth node has joined, and another one is away while files are written."""
    async with studio.session() as session:
        async with session.get("/v1/ring/plan") as response:
            plan = await response.json()
        await session.post("/v1/ring/commit", json={"hash": plan["hash"]})
        page = await studio.open("cluster", {"width": 1200, "height": 900})
        await expect(page.get_by_text("n4 joined")).to_be_visible(timeout=JOIN_MS_MAX)
        await page.get_by_role("button", name="Count replicas now").click()
        await expect(page.locator(".health")).to_contain_text("The census found all replicas", timeout=JOIN_MS_MAX)
        await studio.cluster.kill("n3")
        await session.put("/v1/buckets/scratch", json={"consistency": "available"})
        for i in range(HINTED_FILES):
            await session.put(f"/v1/files/scratch/{i}.txt", data=b"written while n3 is away")
    await expect(page.locator(".health")).to_contain_text("changes wait for it", timeout=JOIN_MS_MAX)
    await page.locator(".health").scroll_into_view_if_needed()
    await studio.shoot(page, "cluster")


#: In this order: each one starts from what the earlier ones have changed.
PICTURES = (shoot_files, shoot_phone, shoot_history, shoot_access, shoot_policy, shoot_change, shoot_cluster)


async def review(studio: Studio) -> None:
    """Take a picture of every view as PNG."""
    for scheme in ("light", "dark"):
        for width, size in (("wide", WIDE), ("narrow", NARROWEST)):
            for name, view in VIEWS.items():
                page = await studio.open(view, size, scheme, scale=1)
                await page.screenshot(path=studio.folder / f"{name}-{width}-{scheme}.png")
                await page.context.close()


async def main() -> int:
    """Start the cluster, fill it, and take the pictures."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--review", type=Path, metavar="DIR")
    review_folder = parser.parse_args().review
    program = find_chromium()
    if program is None:
        sys.exit("there is no Chromium on this machine; install Debian's package chromium")
    folder = review_folder or IMAGES
    folder.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as data:
        cluster = ZonedCluster(Path(data) / "cluster")
        try:
            await cluster.start()
            async with open_chromium(program) as browser:
                studio = Studio(browser, cluster, folder)
                await studio.fill()
                for take in (review,) if review_folder else PICTURES:
                    await take(studio)
        finally:
            await cluster.stop()
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
