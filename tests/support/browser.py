"""Chromium of this machine, driven by Playwright: for tests of the console and for pictures of it."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from playwright.async_api import Browser, BrowserContext, Page, async_playwright, expect

#: Where Debian, Ubuntu and others put it, the best first: the shell opens a page in a quarter of the processor time.
PROGRAMS = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
#: Under load, a page takes seconds for what needs milliseconds. After a minute, a view would reload without any event.
WAIT_MS_MAX = 45_000
expect.set_options(timeout=WAIT_MS_MAX)

#: An init script against two races that come from acting faster than any person, before a view has loaded. A response
#: that arrives during a click can move the button from under the pointer, so it waits for the end of the click. A
#: deletion can overtake the preview of its file, whose 404 the browser logs, so changes wait for the reads before them.
ORDERLY_REQUESTS = """(() => {
    const reads = new Set();
    const nextTask = () => new Promise((resolve) => {
        const { port1, port2 } = new MessageChannel();
        port1.onmessage = () => resolve(port1.close());
        port2.postMessage(null);
    });
    let click = null, release = () => {};
    addEventListener("pointerdown", () => (click ??= new Promise((resolve) => (release = resolve))), true);
    for (const type of ["pointerup", "pointercancel"]) {
        addEventListener(type, () => { void nextTask().then(release); click = null; }, true);
    }
    const afterClick = (promise) => promise.finally(() => click);
    const read = (promise) => {
        const held = afterClick(promise), forget = () => reads.delete(held);
        reads.add(held);
        held.then(forget, forget);
        return held;
    };
    window.readsEnded = async () => {
        do await Promise.allSettled(reads).then(nextTask);
        while (reads.size);
    };
    const send = fetch;
    window.fetch = (address, options = {}) => {
        if ((options.method ?? "GET") === "GET") return read(send(address, options));
        const change = () => send(address, options);
        return afterClick(reads.size && !options.keepalive ? readsEnded().then(change) : change());
    };
    for (const name of ["json", "text", "blob"]) {
        const body = Response.prototype[name];
        Response.prototype[name] = function () { return read(body.call(this)); };
    }
})()"""


def find_chromium() -> str | None:
    """Return the path of a Chromium that is installed."""
    return next((path for name in PROGRAMS if (path := shutil.which(name))), None)


@asynccontextmanager
async def open_chromium(program: str) -> AsyncIterator[Browser]:
    """Start a browser without a window, and end it afterwards."""
    async with async_playwright() as playwright:
        # A container has no user namespaces for the sandbox, and little shared memory.
        options = ["--no-sandbox", "--disable-dev-shm-usage"]
        # Under this name, loopback is treated like any host without TLS.
        options.append("--host-resolver-rules=MAP node.test 127.0.0.1")
        browser = await playwright.chromium.launch(executable_path=program, args=options)
        try:
            yield browser
        finally:
            await browser.close()


async def log_in(context: BrowserContext, token: str) -> None:
    """Begin a session of the console with a node's `http.token`."""
    response = await context.request.post("/v1/session", data={"id": "token", "secret": token})
    assert response.status == 201, await response.text()
    # Only where no later login has left its own mark; pages without an origin have no storage.
    mark = response.headers.get("x-dynafs-console", "1")
    await context.add_init_script(f"try {{ localStorage['dynafs-mark'] ??= '{mark}' }} catch {{}}")


async def drop_files(page: Page, *paths: Path) -> None:
    """Drop files and folders of this machine on the middle of the page, as from a file manager."""
    session = await page.context.new_cdp_session(page)
    size = page.viewport_size or {"width": 0, "height": 0}
    data = {"items": [], "files": [str(path) for path in paths], "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        event = {"type": kind, "x": size["width"] // 2, "y": size["height"] // 2, "data": data}
        await session.send("Input.dispatchDragEvent", event)
    await session.detach()
