"""What takes reading a whole folder: searching it, and its size."""

import asyncio
import json
from urllib.parse import quote

import pytest

from tests.support.console import ODD, ODD_SHOWN, api, download, load_less, make_versioned, press
from tests.support.history import moment

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_search_finds_parts_of_names_in_any_case(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "sought")
    for name in ("Invoice-March.txt", "invoice.txt", "old-invoice.txt", "Gru\u0308ße", f"{ODD}INVOICES/a"):
        await store(page, f"sought/{quote(name)}", "a")
    await page.goto("/ui/files/sought/")
    box, names = page.get_by_role("searchbox"), page.locator(".grid-row .name")
    await box.fill("<b>.*")
    await expect(page.get_by_role("heading", name="No name contains “<b>.*”")).to_be_visible()
    await box.fill("GRÜSS")
    await expect(names).to_have_text(["Gru\u0308ße"])
    await box.fill("invoice")
    await expect(names).to_have_text([f"{ODD_SHOWN}INVOICES", "Invoice-March.txt", "invoice.txt", "old-invoice.txt"])
    for name in ("invoice.txt", "old-invoice.txt", "Gru\u0308ße"):
        await api(page, "DELETE", f"files/sought/{quote(name)}")
    await store(page, "sought/new-Invoice", "a")
    await expect(names).to_have_text([f"{ODD_SHOWN}INVOICES", "Invoice-March.txt", "new-Invoice"])

    await press(page, "Show deleted")
    await expect(names).to_have_count(6)
    await box.fill("invoice")
    await expect(names).to_have_count(5)
    await press(page, "Undelete all…", "Undelete")
    await expect(page.get_by_role("dialog")).to_contain_text("2 objects restored")


async def test_search_covers_subfolders(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "deep")
    for name in ("in/plan/2026/Q1/Plan [1].txt", "in/plan/other", "in/x/old plans/", "in/a plan", "out/plan"):
        await store(page, f"deep/{quote(name)}", "" if name.endswith("/") else "a")
    then = await moment()
    await page.goto("/ui/files/deep/in/")
    box, names = page.get_by_role("searchbox"), page.locator(".grid-row .name")
    everything = ["old plans in x/", "plan", "a plan", "Plan [1].txt in plan/2026/Q1/"]
    await box.fill("plan")
    await expect(names).to_have_text(everything)
    await box.fill("n [1]")
    await expect(names).to_have_text(everything[-1:])
    await names.first.click()
    assert (await download(page)).read_text() == "a"
    await api(page, "DELETE", f"files/deep/{quote('in/plan/2026/Q1/Plan [1].txt')}")
    await expect(page.get_by_role("heading", name="No name contains “n [1]”")).to_be_visible()
    await press(page, "Show deleted")
    await box.fill("[1]")
    await expect(page.locator(".grid-row .name.deleted")).to_have_text(everything[-1:])
    await page.goto(f"/ui/files/deep/in/?at={quote(then)}")
    await expect(names).to_have_count(3)
    await box.fill("plan")
    await expect(names).to_have_text(everything)


async def test_a_long_search_shows_its_progress_and_can_be_stopped(open_page, expect, store):
    page = await open_page("/healthz", is_orderly=False)
    for number in range(3):
        await store(page, f"long/sub/pin{number}", "a")
    await page.goto("/ui/files/long/")
    held, may_go_on = asyncio.Queue(), asyncio.Event()

    async def shorten(route):
        search = route.request.post_data_json
        if search["cursor"] and not may_go_on.is_set():
            await held.put(route)
        else:
            await route.continue_(post_data=json.dumps(search | {"limit": 1}))

    await page.route("**/v1/find/long", shorten)
    await page.get_by_role("searchbox").fill("pin")
    await held.get()
    bar, names = page.get_by_role("region", name="Search"), page.locator(".grid-row .name")
    await expect(bar).to_contain_text("Searched the first")
    await expect(names).to_have_text(["pin0 in sub/"])
    async with page.expect_event("requestfailed"):
        await press(page, "Stop")
    may_go_on.set()
    await press(page, "Search further")
    await expect(bar).to_contain_text("Searched all")
    await expect(names).to_have_count(3)


async def test_a_large_folder_is_searched_and_counted_in_steps(open_page, expect, store):
    page = await open_page("/healthz", is_orderly=False)
    for name in (f"0{ODD}", *(f"a{number:02}" for number in range(19)), "b-Pin", "c-pin", "pin", "sub/", "sub/x"):
        await store(page, f"stepped/hay/{quote(name)}", b"" if name.endswith("/") else b"12")
    await load_less(page, "stepped", 1)
    await page.goto("/ui/files/stepped/")
    dialog, held = page.get_by_role("dialog"), asyncio.Queue()

    async def stop_at_a_held_page(button):
        await page.route("**/v1/files/stepped?*cursor=*", held.put, times=1)
        await press(page, button)
        await held.get()
        async with page.expect_event("requestfailed"):
            await press(page, "Stop")

    await stop_at_a_held_page("Calculate")
    await expect(dialog).to_contain_text("At least 2 B in 1 objectCount further")
    await press(page, "Close", "≥ 2 B")
    await expect(dialog).to_contain_text("At least 40 B in 20 objectsCount further")
    await press(page, "Count further")
    await expect(dialog.get_by_role("status")).to_have_text("48 B in 24 objects")
    await press(page, "Close")
    await expect(page.get_by_role("row")).to_have_text("hay48 B")

    await page.keyboard.press("Enter")
    await expect(page.locator(".folder footer")).to_contain_text("24 entries")
    await page.get_by_role("searchbox").fill("z")
    await expect(page.get_by_role("heading", name="No match for “z” so far")).to_be_visible()
    await page.get_by_role("searchbox").fill("pin")
    bar, names = page.get_by_role("region", name="Search"), page.locator(".grid-row .name")
    await expect(bar).to_contain_text(f"Folders after “0{ODD_SHOWN}” may be missing")
    await expect(names).to_have_text(["b-Pin", "c-pin", "pin"])
    await stop_at_a_held_page("Search further")
    for reach in ("after “b-Pin”", "after “c-pin”", "after “pin”", "in subfolders. Later changes"):
        await press(page, "Search further")
        await expect(bar).to_contain_text(reach)
    await expect(names).to_have_text(["b-Pin", "c-pin", "pin"])
    await names.first.click()
    await press(page, "Rename")
    await dialog.get_by_role("textbox").fill("elsewhere")
    await press(page, "Move")
    await expect(names).to_have_text(["c-pin", "pin"])
