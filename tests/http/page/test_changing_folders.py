"""Folders that change while someone looks at them."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from tests.support.console import load_less

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]
Store = Callable[..., Awaitable[None]]


async def test_selection_outlives_a_new_file(open_page: OpenPage, expect: Any, store: Store) -> None:
    """What can be done with the selection stays on offer, and the keys go on from the same file."""
    page = await open_page("/")
    for name in ("b.txt", "c.txt"):
        await store(page, f"busy/{name}", name)
    await page.goto("/ui/files/busy/")
    await page.get_by_role("row", name="b.txt").click()
    await store(page, "busy/a.txt", "a")
    await expect(page.get_by_role("row")).to_have_count(3)
    await expect(page.locator("footer")).to_contain_text("1 selected")
    await expect(page.locator("footer").get_by_role("button", name="Delete", exact=True)).to_be_visible()
    await page.keyboard.press("ArrowDown")
    await expect(page.get_by_role("row", selected=True)).to_contain_text("c.txt")


async def test_click_outlives_a_reload(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A browser drops a click if the element under the pointer is replaced before the button is released."""
    page = await open_page("/healthz", is_orderly=False)
    await store(page, "clicked/a.txt", "a")
    await page.goto("/ui/files/clicked/")
    await page.get_by_text("a.txt").hover()
    await page.mouse.down()
    await store(page, "clicked/b.txt", "b")
    await expect(page.get_by_role("row")).to_have_count(2)
    await page.mouse.up()
    await expect(page.get_by_role("row", selected=True)).to_contain_text("a.txt")


async def test_large_folder_stays_as_it_was_read(open_page: OpenPage, expect: Any, store: Store) -> None:
    """After a change, names that were loaded on the way down are there at once, and what was selected of them is."""
    page = await open_page("/")
    for number in range(12):
        await store(page, f"large/{number:02}.txt", "x" * (1 + number))
    await load_less(page, "large", 3)
    await page.goto("/ui/files/large/")
    await expect(page.locator("footer")).to_contain_text("12 entries")
    await page.get_by_role("row", name="11.txt").click()
    await store(page, "large/new.txt", "")
    await expect(page.get_by_role("row")).to_have_count(13)
    await expect(page.get_by_role("row", selected=True)).to_contain_text("11.txt")


async def test_all_are_selected_and_not_only_those_in_sight(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A large folder is loaded as far as it is shown."""
    page = await open_page("/", viewport={"width": 1000, "height": 300})
    for number in range(40):
        await store(page, f"long/{number}.txt", "")
    await load_less(page, "long", 10)
    await page.goto("/ui/files/long/")
    await expect(page.locator("footer")).to_contain_text("so far")
    await page.keyboard.press("Control+a")
    await expect(page.locator("footer")).to_contain_text("40 selected")


async def test_deletion_goes_on_after_a_failure(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A node may restart in the middle of a large folder."""
    page = await open_page("/", expected=("ERR_FAILED",))
    await store(page, "cleared/a.txt", "a")
    await page.goto("/ui/files/cleared/")
    await page.get_by_role("row", name="a.txt").click()
    failures = iter([True])

    async def fail_once(route: Any) -> None:
        await (route.abort() if next(failures, False) else route.continue_())

    await page.route("**/v1/deletes/cleared", fail_once)
    await page.keyboard.press("Delete")
    await expect(page.get_by_text("Drop files or folders here")).to_be_visible()
    assert (await page.request.get("/v1/files/cleared/a.txt")).status == 404


async def test_one_reason_makes_one_note(open_page: OpenPage, expect: Any, store: Store) -> None:
    """However many requests fail for it."""
    page = await open_page("/", expected=("status of 503",))
    await store(page, "failing/a.txt", "a")
    await page.goto("/ui/files/failing/")
    await expect(page.get_by_role("row")).to_have_count(1)
    error = {"code": "read_quorum_lost", "message": "the read needs 2 nodes", "retryable": True}
    await page.route("**/v1/files/failing?*", lambda route: route.fulfill(status=503, json={"error": error}))
    for letter in "ab":
        async with page.expect_response("**/v1/files/failing?*"):
            await page.get_by_label("Search this folder").fill(letter)
    await page.unroute_all(behavior="wait")
    async with page.expect_response("**/v1/files/failing?*"):
        await page.get_by_label("Search this folder").fill("")
    await expect(page.get_by_text("The read needs 2 nodes.")).to_have_count(1)


async def test_going_back_closes_a_dialog(open_page: OpenPage, expect: Any, store: Store) -> None:
    """It is about files that the page no longer shows."""
    page = await open_page("/")
    await store(page, "left/below/a.txt", "a")
    await page.goto("/ui/files/left/")
    await page.get_by_role("row", name="below").dblclick()
    await page.get_by_role("row", name="a.txt").click()
    await page.keyboard.press("F2")
    await expect(page.get_by_role("dialog")).to_be_visible()
    await page.go_back()
    await expect(page.get_by_role("row", name="below")).to_be_visible()
    await expect(page.get_by_role("dialog")).to_have_count(0)


async def test_large_folder_is_deleted_from_its_first_page_on(open_page: OpenPage, store: Store) -> None:
    page = await open_page("/")
    for name in "ab":
        await store(page, f"paged/large/{name}", name)
    await page.goto("/ui/files/paged/")
    await page.get_by_role("row", name="large").click()
    steps = []

    async def as_full_page(route: Any) -> None:
        """One real file, and many that another client has deleted since."""
        steps.append("list")
        found = await (await route.fetch(url=f"{route.request.url}&limit=1")).json()
        found["files"] += [{"path": f"large/{number}"} for number in range(999)]
        await route.fulfill(json=found)

    await page.route("**/v1/files/paged?prefix=large*", as_full_page)
    page.on("request", lambda request: "/v1/deletes/" in request.url and steps.append("delete"))
    async with page.expect_response(lambda response: "large/b" in (response.request.post_data or "")):
        await page.keyboard.press("Delete")
    assert steps[:4] == ["list", "delete", "list", "delete"]
    assert (await (await page.request.get("/v1/files/paged")).json())["files"] == []


async def test_folder_delete_keeps_later_writes(open_page: OpenPage, expect: Any, store: Store) -> None:
    async def write_first(route: Any) -> None:
        await page.wait_for_timeout(1100)
        await store(page, "refilled/logs/late", "x")
        await route.continue_()

    page = await open_page("/")
    await store(page, "refilled/logs/early", "x")
    await page.goto("/ui/files/refilled/")
    await page.get_by_role("row", name="logs").click()
    await page.route("**/v1/files/refilled?prefix=logs%2F", write_first)
    await page.keyboard.press("Delete")
    await expect(page.get_by_text("logs/late: It was written meanwhile")).to_be_visible(timeout=20_000)
    listed = await (await page.request.get("/v1/files/refilled")).json()
    assert [one["path"] for one in listed["files"]] == ["logs/late"]
