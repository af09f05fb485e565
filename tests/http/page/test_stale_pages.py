"""The console while its node hangs, fails or is only slow, and after its session has ended."""

import asyncio

import pytest

from tests.support.console import api, log_in_as, press

pytestmark = pytest.mark.asyncio(loop_scope="session")

LOST = ("ERR_",)
#: Starts a call of the console, and leaves the promise of its outcome in `window.outcome`.
CALL = """async ([method, path]) => {
    const { call } = await import(document.scripts[0].src.replace("main.js", "api.js"));
    window.outcome = call(method, path).then(() => "done", (error) => error.message);
}"""


@pytest.fixture
def open_with_clock(open_page):
    """Return a function that opens a page whose time a test can advance."""

    async def open_(path, **options):
        page = await open_page("/healthz", is_orderly=False, **options)
        await page.clock.install()
        await page.goto(path)
        return page

    return open_


async def pass_while_answering(page, seconds):
    """Advance the page's time in steps too short for any limit, and let the node answer a probe in each."""
    for _ in range(seconds // 10):
        async with page.expect_response("**/healthz"):
            await page.clock.run_for(10_000)
        await page.evaluate("fetch('/healthz', { credentials: 'omit' }).then((response) => response.text())")


async def test_hung_node_makes_the_page_stale_until_it_is_back(open_with_clock, expect, nodes):
    page = await open_with_clock("/ui/cluster", expected=LOST)
    all_clear = page.get_by_text("All data is in place")
    nodes_up = page.get_by_text("3 of 3", exact=True)
    await expect(all_clear).to_be_visible()
    await expect(nodes_up).to_be_visible()
    with nodes.frozen("n1"):
        await page.clock.run_for(31_000)
        await expect(page.get_by_role("alert")).to_contain_text("does not reply. What is on the page may be old")
        await expect(all_clear).to_be_hidden()
        await expect(nodes_up).to_be_hidden()
    await expect(page.get_by_role("alert")).to_have_count(0)
    await expect(all_clear).to_be_visible()


async def test_write_to_a_hung_node_ends_and_may_have_been_done(open_with_clock, expect, nodes):
    page = await open_with_clock("/ui/files/", expected=LOST)
    await press(page, "New bucket")
    dialog = page.get_by_role("dialog")
    await dialog.get_by_role("textbox").first.fill("undecided")
    with nodes.frozen("n1"):
        async with page.expect_request(lambda request: request.method == "PUT"):
            await page.keyboard.press("Enter")
        await page.clock.run_for(50_000)
        await expect(dialog.get_by_role("alert")).to_have_text("")
        await page.clock.run_for(11_000)
        await expect(dialog.get_by_role("alert")).to_contain_text("may have been made all the same")


async def test_upload_to_a_hung_node_is_sent_again(open_with_clock, expect, nodes, store, tree):
    page = await open_with_clock("/ui/files/", expected=LOST)
    await store(page, "thawed/first.txt", "a")
    await page.goto("/ui/files/thawed/")
    await expect(page.get_by_role("row", name="first.txt")).to_be_visible()
    async with page.expect_file_chooser() as choosing:
        await press(page, "Upload")
    held = asyncio.Queue()
    await page.route("**/v1/files/thawed/notes.md", held.put, times=1)
    await (await choosing.value).set_files(tree / "notes.md")
    await held.get()
    with nodes.frozen("n1"):
        async with page.expect_event("requestfailed", lambda request: request.method == "PUT"):
            await page.clock.run_for(61_000)
    await expect(page.get_by_role("row", name="notes.md")).to_be_visible()


async def test_slow_write_is_not_cut_off_while_the_node_answers(open_with_clock, expect):
    page = await open_with_clock("/ui/transfers")
    held = asyncio.Queue()
    await page.route("**/v1/buckets/unhurried", held.put)
    await page.evaluate(CALL, ["PUT", "/v1/buckets/unhurried"])
    route = await held.get()
    await pass_while_answering(page, 80)
    await expect(page.get_by_role("alert")).to_have_count(0)
    await route.continue_()
    assert await page.evaluate("outcome") == "done"


async def test_silent_stream_is_noticed_although_the_node_answers(open_with_clock, expect):
    page = await open_with_clock("/ui/transfers")
    await page.route("**/v1/events*", lambda _: None)
    await page.get_by_role("link", name="Cluster", exact=True).click()
    await expect(page.locator(".health")).to_be_visible()
    await page.clock.run_for(41_000)
    await expect(page.get_by_text("No live updates")).to_be_visible()


async def test_page_that_cannot_be_updated_says_since_when(open_with_clock, expect):
    """As behind a proxy whose node has gone."""
    page = await open_with_clock("/ui/cluster", expected=("status of 502",))
    await expect(page.locator(".health")).to_be_visible()
    update = "document.dispatchEvent(new Event('visibilitychange'))"
    await page.route("**/v1/ring/status", lambda route: route.fulfill(status=502))
    await page.evaluate(update)
    await expect(page.get_by_role("alert")).to_contain_text("This page is as of")
    await expect(page.get_by_text("All data is in place")).to_be_hidden()
    await page.unroute_all(behavior="wait")
    await page.evaluate(update)
    await expect(page.get_by_role("alert")).to_have_count(0)
    await expect(page.locator(".health")).to_be_visible()


async def test_folder_that_cannot_be_listed_again_says_so(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 503",))
    await store(page, "aging/a.txt", "a")
    await page.goto("/ui/files/aging/")
    await expect(page.get_by_role("row", name="a.txt")).to_be_visible()
    await page.route("**/v1/files/aging?*", lambda route: route.fulfill(status=503))
    await store(page, "aging/b.txt", "b")
    await expect(page.get_by_role("alert")).to_contain_text("what is shown may be old")
    await page.get_by_role("link", name="Transfers").click()
    await expect(page.get_by_role("alert")).to_have_count(0)


async def test_seventh_live_tab_loads_and_older_ones_wait_for_room(open_page, expect):
    tabs = [await open_page("/ui/activity/requests")]
    for _ in range(6):
        await expect(tabs[-1].get_by_text("Tracing n1")).to_be_visible()
        tabs.append(await tabs[0].context.new_page())
        await tabs[-1].goto("/ui/activity/requests")
    for tab in tabs[4:]:
        await expect(tab.get_by_text("Tracing n1")).to_be_visible()
    await expect(tabs[3].get_by_text("Paused while other tabs")).to_be_visible()
    await tabs[-1].get_by_role("link", name="Objects").click()
    await expect(tabs[3].get_by_text("Tracing n1")).to_contain_text("was interrupted")


async def test_ended_session_leads_to_the_login_and_back(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 401",))
    await store(page, "ending/a.txt", "a")
    made = await api(page, "POST", "keys", {"name": "ending", "grants": {"ending": ["read"], "ending2": ["read"]}})
    await store(page, "ending2/a.txt", "a")
    await log_in_as(page, made)
    await page.goto("/ui/files/")
    link = page.get_by_role("link", name="ending2")
    await expect(link).to_be_visible()
    await page.context.clear_cookies()
    await link.click()
    await expect(page.get_by_role("alert")).to_have_text("Your session has ended. Log in again.")
    await page.get_by_label("Access key").fill(made["key"]["id"])
    await page.get_by_label("Secret key").fill(made["secret"])
    await press(page, "Log in")
    await expect(page.get_by_role("row", name="a.txt")).to_be_visible()


async def test_console_that_cannot_ask_for_its_session_says_why(open_page, expect):
    page = await open_page("/healthz", expected=LOST)
    await page.route("**/v1/session", lambda route: route.abort(), times=1)
    await page.goto("/ui/transfers")
    await expect(page.get_by_role("alert")).to_have_text("This node does not reply.")
    await press(page, "Try again")
    await expect(page.get_by_role("heading", name="Transfers", exact=True)).to_be_visible()


async def test_names_of_nodes_get_no_capitals(open_page, expect):
    page = await open_page("/healthz", expected=("status of 409",))
    verdict = await api(page, "GET", "status")
    verdict["disks"][0]["machine"] = "alpha"
    await page.route("**/v1/status", lambda route: route.fulfill(json=verdict))
    await page.goto("/ui/cluster")
    await expect(page.locator(".health")).to_be_visible()
    for said, shown in {"n4 is busy": "n4 is busy.", "alpha is busy": "alpha is busy.", "no room": "No room."}.items():
        refusal = {"status": 409, "json": {"error": {"code": "conflict", "message": said}}}
        await page.route("**/census/start", lambda route, _, refusal=refusal: route.fulfill(**refusal))
        await press(page, "Count replicas now")
        await expect(page.locator(".note").last).to_have_text(shown)
