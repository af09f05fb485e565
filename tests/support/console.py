"""Steps that tests of the console share."""

#: A name with markup and control characters, and how the console shows it.
ODD, ODD_SHOWN = "<img src=x>\x1b\n\u202e", r"<img src=x>\x1b\n\u202e"
GRAVE = ("serious", "critical")
#: To describe all that passed and to send it here would cost more than the checks.
VIOLATIONS = "async options => (await axe.run({ ...options, resultTypes: ['violations'] })).violations"


async def api(page, method, path, body=None):
    """Return the body of a successful request with the page's key."""
    response = await page.request.fetch(f"/v1/{path}", method=method, data=body, headers={"X-Dynafs-Console": "1"})
    assert response.ok, await response.text()
    return await (response.json() if "json" in response.headers.get("content-type", "") else response.text())


async def log_in_as(page, made):
    """Give a page that is open a session of a key, as `POST /v1/keys` returned it."""
    login = {"id": made["key"]["id"], "secret": made["secret"]}
    response = await page.request.post("/v1/session", data=login, headers={"X-Dynafs-Console": "1"})
    assert response.ok, await response.text()
    await page.evaluate("mark => localStorage['dynafs-mark'] = mark", response.headers.get("x-dynafs-console", "1"))


async def make_versioned(page, bucket):
    """Create a bucket with versioning enabled."""
    await api(page, "PUT", f"buckets/{bucket}", {})
    await api(page, "PUT", f"buckets/{bucket}/versioning", {"status": "enabled"})


async def press(page, *names):
    """Click buttons one after another; of several with a name, the one in the topmost dialog."""
    for name in names:
        await page.get_by_role("button", name=name, exact=True).last.click()


async def open_settings(page):
    """Go from a folder to its bucket's settings."""
    await page.get_by_role("link", name="Bucket settings").click()


async def loaded(page):
    """Wait until the page has what it asked for, and what that made it ask for. Needs `ORDERLY_REQUESTS`."""
    await page.evaluate("readsEnded()")


async def load_less(page, bucket, count):
    """Let the page load this many names at once, as if its folders were large."""

    async def change(route):
        response = await route.fetch()
        text = await response.text()
        assert "WHOLE_MAX = 5000" in text
        await route.fulfill(response=response, body=text.replace("WHOLE_MAX = 5000", f"WHOLE_MAX = {count}"))

    async def shorten(route):
        url = route.request.url
        await route.continue_(url=url if "&limit=" in url else f"{url}&limit={count}")

    await page.route("**/files/listing.js", change)
    await page.route(f"**/v1/files/{bucket}?*", shorten)


async def download(page):
    """Click the download link and return the path of the saved file."""
    async with page.expect_download() as started:
        await page.get_by_role("link", name="Download").last.click()
    return await (await started.value).path()


async def serious_findings(page):
    """Return what is serious in the present view, in both colour schemes. They differ in contrast alone."""
    from axe_playwright_python.base import AXE_SCRIPT  # noqa: PLC0415

    await loaded(page)
    if not await page.evaluate("'axe' in window"):
        await page.evaluate(AXE_SCRIPT)
    found = []
    for scheme, options in (("light", {}), ("dark", {"runOnly": ["color-contrast"]})):
        await page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
        for one in await page.evaluate(VIOLATIONS, options):
            if one["impact"] in GRAVE:
                found += [f"{scheme}, {one['id']}: {node['html'][:150]}" for node in one["nodes"]]
    return found
