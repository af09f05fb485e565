"""Chromium of this machine, driven by Playwright: for tests of the console and for pictures of it."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from playwright.async_api import Browser, BrowserContext, Page, async_playwright, expect

#: Where Debian, Ubuntu and others put it, the best first: the shell opens a page in a quarter of the processor time.
PROGRAMS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
#: Under load, a page takes seconds for what needs milliseconds.
WAIT_MS_MAX = 20_000
expect.set_options(timeout=WAIT_MS_MAX)


def find_chromium() -> str | None:
    """Return the path of a Chromium that is installed."""
    return next((path for name in PROGRAMS if (path := shutil.which(name))), None)


@asynccontextmanager
async def open_chromium(program: str) -> AsyncIterator[Browser]:
    """Start a browser without a window, and end it afterwards."""
    async with async_playwright() as playwright:
        # A container has no user namespaces for the sandbox, and little shared memory.
        options = ["--no-sandbox", "--disable-dev-shm-usage"]
        browser = await playwright.chromium.launch(executable_path=program, args=options)
        try:
            yield browser
        finally:
            await browser.close()


async def log_in(context: BrowserContext, token: str) -> None:
    """Begin a session of the console with a node's `http.token`."""
    response = await context.request.post("/v1/session", data={"id": "token", "secret": token})
    assert response.status == 201, await response.text()


async def drop_files(page: Page, *paths: Path) -> None:
    """Drop files and folders of this machine on the middle of the page, as from a file manager."""
    session = await page.context.new_cdp_session(page)
    size = page.viewport_size or {"width": 0, "height": 0}
    data = {"items": [], "files": [str(path) for path in paths], "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        event = {"type": kind, "x": size["width"] // 2, "y": size["height"] // 2, "data": data}
        await session.send("Input.dispatchDragEvent", event)
    await session.detach()
