"""Actions as functions of a scene. Each returns what the user is told of a failure, empty after a success."""

import asyncio
import json
import re

from fsspec.asyn import sync

from dynafs.filesystem import DynafsFileSystem

#: Starts a function of the console, with the bucket and the rows of a folder as a view would pass them.
_START = """async ([module, bucket]) => {
    window.leaving?.abort();
    for (const dialog of document.querySelectorAll("dialog")) dialog.close(), dialog.remove();
    for (const note of document.querySelectorAll(".note")) note.remove();
    const load = (name) => import(document.scripts[0].src.replace(/.*(.ui.assets.*)main.js/, `$1${name}`));
    const row = async (path) => {
        const listing = new (await load("files/listing.js")).FolderListing(bucket, path.replace(/[^/]+.?$/, ""));
        await listing.more();
        return listing.entries.find((entry) => entry.path === path);
    };
    const [it, notes, nothing] = [await load(module), await load("notes.js"), () => {}];
    const state = (window.action = { hasEnded: false });
    const leaving = (window.leaving = new AbortController());
    const { signal } = leaving;
    // A view returns no promise of its actions. One has ended when the dialog that it opened is closed.
    const showUntilSaved = async (fill) => {
        const view = openView();
        const saved = untilClosed();
        await fill(view);
        await saved;
    };
    const untilClosed = () => new Promise((end) => document.addEventListener("close", end, { capture: true, signal }));
    const until = async (isSo) => {
        while (!signal.aborted && !(await isSo())) await new Promise((resolve) => setTimeout(resolve, 30));
    };
    const openView = () => Object.assign(document.body.appendChild(document.createElement("dialog")), { open: true });
    (async () => { CALL })().catch(notes.noteFailure).then(() => (state.hasEnded = true));
}"""
_OUTCOME = """async () => {
    for (;;) {
        const texts = (selector) => [...document.querySelectorAll(selector)].map((one) => one.textContent);
        const notices = texts(".note, dialog h1").filter((text) => /^(Kept|Not |Partly|Replace \\d)/.test(text));
        const failure = [...texts("dialog [role=alert], .note.failure"), ...notices].join("");
        if (failure || action.hasEnded) return failure;
        await new Promise((resolve) => setTimeout(resolve, 30));
    }
}"""


def command(line, data=""):
    return lambda scene: scene.command(line, data)


def fsspec(method, *arguments, **options):
    def run(scene):
        files = DynafsFileSystem(scene.url, skip_instance_cache=True)
        try:
            getattr(files, method)(*map(scene.expand, arguments), **options)
        except (OSError, ValueError) as error:
            return repr(error)
        finally:
            sync(files.loop, files.aclose)
        return ""

    return lambda scene: asyncio.to_thread(run, scene)


def console(module, call, *steps):
    """call: JavaScript, with the module as `it`. steps: a button, [a box to check], or (a field, its text)."""

    async def run(scene):
        await scene.page.evaluate(_START.replace("CALL", scene.expand(call)), [module, scene.bucket])
        dialog = scene.page.locator("dialog[open]").last
        for step in steps:
            match step:
                case (label, text):
                    await dialog.get_by_label(re.compile(f"^{label}")).last.fill(scene.expand(text))
                case [label]:
                    await dialog.get_by_label(label).first.dispatch_event("click")
                case _:
                    await dialog.get_by_role("button", name=scene.expand(step), exact=True).dispatch_event("click")
        return await asyncio.wait_for(scene.page.evaluate(_OUTCOME), 45)

    return run


def request(route, body, method="PUT"):
    """Return a change by another client, through another node."""

    async def run(scene):
        data = scene.expand(body if isinstance(body, str) else json.dumps(body)).encode()
        async with scene.other.request(
            method, scene.expand(f"/v1{route}"), data=data, statuses=(200, 201, 204)
        ) as sent:
            await sent.read()

    return run
