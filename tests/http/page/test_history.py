"""Versioned buckets: a file's history, deleted files, a point in time, locks."""

import asyncio
import re
import zipfile

import pytest

from tests.support.console import api, download, loaded, log_in_as, make_versioned, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def contents(page, bucket):
    paths = [one["path"] for one in (await api(page, "GET", f"files/{bucket}"))["files"]]
    return {path: await api(page, "GET", f"files/{bucket}/{path}") for path in paths}


async def confirm(page, word):
    await page.get_by_label("to confirm").fill(word)
    await page.keyboard.press("Enter")


async def test_old_version_is_previewed_restored_and_removed(open_page, expect, store):
    page = await open_page("/")
    await make_versioned(page, "drafts")
    path = "drafts/%3Cb%3E%20%3F%23.txt"
    for number in range(21):
        await store(page, path, f"draft {number}")
    await page.goto("/ui/files/drafts/")
    await page.get_by_role("row", name="<b> ?#.txt").click()
    await press(page, "History")
    versions = page.get_by_role("list", name="Versions").get_by_role("listitem")
    await expect(versions).to_have_count(20)
    await press(page, "Show older versions")
    await expect(versions.nth(20).locator("summary")).to_be_focused()
    await page.keyboard.press("Enter")
    await expect(versions.last).to_contain_text("draft 0")
    assert (await download(page)).read_text() == "draft 0"
    await press(page, "Restore")
    await expect(versions.first).to_contain_text("7 B")
    await expect(versions).to_have_count(20)
    assert await api(page, "GET", f"files/{path}") == "draft 0"
    await versions.first.click()
    await press(page, "Remove…", "Remove")
    await expect(versions.first).to_contain_text("8 B")
    assert await api(page, "GET", f"files/{path}") == "draft 20"
    await page.get_by_role("link", name="Activity").click()
    for text in ("restored a version of drafts/", "removed a version of drafts/", "bucket drafts (versioning)"):
        await expect(page.get_by_role("main")).to_contain_text(text)


async def test_writer_undeletes_and_only_purge_removes(open_page, expect, store):
    page = await open_page("/")
    await make_versioned(page, "bin")
    for path in ("a.txt", "gone/b.txt", "junk.txt", "other.txt"):
        await store(page, f"bin/{path}", path)
        if path != "a.txt":
            await api(page, "DELETE", f"files/bin/{path}")
    made = await api(page, "POST", "keys", {"name": "tidier", "grants": {"bin": ["read", "write"]}})
    writer = await open_page("/", is_logged_in=False)
    await log_in_as(writer, made)
    await writer.goto("/ui/files/bin/")
    await writer.get_by_role("row", name="a.txt").click()
    await press(writer, "History", "Delete")
    await expect(writer.get_by_text("stays in the history")).to_be_visible()
    await writer.keyboard.press("d")
    await writer.get_by_role("row", name="a.txt Deleted").click()
    await writer.locator("summary").nth(1).click()
    await expect(writer.get_by_role("button", name="Restore")).to_be_visible()
    await expect(writer.get_by_role("button", name=re.compile(r"Purge|Remove|Rename|Versioning"))).to_have_count(0)
    await writer.get_by_role("row", name="gone").click(modifiers=["Control"])
    await press(writer, "Undelete")
    await press(writer.get_by_role("dialog", name="Undelete 2 objects?"), "Undelete")
    await expect(writer.get_by_text("2 objects undeleted")).to_be_visible()
    assert await contents(page, "bin") == {"a.txt": "a.txt", "gone/b.txt": "gone/b.txt"}

    await page.goto("/ui/keys")
    await press(page.locator(".key", has_text="tidier"), "Allow")
    await page.get_by_label("Bucket", exact=True).fill("bin")
    await page.get_by_role("checkbox", name="purge").check()
    await press(page, "Allow")
    await expect(page.get_by_role("dialog")).to_have_count(0)
    await expect(page.locator(".key", has_text="tidier")).to_contain_text("purge")
    await writer.reload()
    await writer.get_by_role("searchbox").fill("j")
    await expect(writer.get_by_role("row")).to_have_count(1)
    await press(writer, "Purge deleted…")
    async with writer.expect_request("**/v1/deletes/bin"):
        await confirm(writer, "bin")
    await expect(writer.get_by_text("1 object purged")).to_be_visible()
    left = {one["path"] for one in (await api(page, "GET", "versions/bin"))["versions"]}
    assert left == {"a.txt", "gone/b.txt", "other.txt"}


async def test_folder_is_restored_to_a_point_in_time_and_back(open_page, expect, store):
    page = await open_page("/", expected=("400",), timezone_id="Asia/Kolkata")
    await page.route(
        "**/v1/restores/*", lambda one: one.continue_(post_data={**one.request.post_data_json, "limit": 1})
    )
    await make_versioned(page, "past")
    for path in ("in/a.txt", "in/deep/b.txt", "out.txt"):
        await store(page, f"past/{path}", "good")
    await api(page, "DELETE", "files/past/in/deep/b.txt")
    for path in ("in/a.txt", "in/new.txt", "out.txt"):
        await store(page, f"past/{path}", "bad")
    damaged = await contents(page, "past")
    await page.goto("/ui/files/past/in/deep/?deleted=true")
    await page.get_by_role("row").click()
    await page.locator("summary").first.click()
    await page.get_by_role("link", name="Show the folder just before").click()
    await loaded(page)  # until then the former view is there, with links of the same names
    await page.get_by_role("link", name="in", exact=True).click()
    await expect(page.get_by_role("row")).to_contain_text(["deep", "a.txt"])
    await page.get_by_role("row", name="a.txt").click()
    await expect(page.locator(".preview")).to_have_text("good")
    await expect(page.get_by_role("button", name=re.compile(r"Upload|Delete|Rename|Edit"))).to_have_count(0)
    await page.keyboard.press("Control+a")
    with zipfile.ZipFile(await download(page)) as archive:
        assert [archive.read(name) for name in archive.namelist()] == [b"good", b"good"]

    await page.keyboard.press("Escape")
    await press(page, "Restore folder…", "Preview")
    await expect(page.get_by_role("dialog")).to_contain_text(re.compile(r"2 objects will be restored.*deletedin/new"))
    assert await contents(page, "past") == damaged
    held = asyncio.Queue()

    async def hold(route):
        await (route.fallback() if route.request.post_data_json["dry_run"] or is_stopped else held.put(route))

    is_stopped = False
    await page.route("**/v1/restores/*", hold)
    await press(page, "Restore", "Stop")
    await expect(page.get_by_text("Stopping…").first).to_be_visible()
    first, is_stopped = await held.get(), True
    await first.fallback()
    await expect(page.get_by_role("dialog", name="Not finished")).to_contain_text(
        re.compile(r"1 object restored.*2 objects left.*in/new.txt: It will be deleted")
    )
    await press(page, "Continue")
    await expect(page.get_by_role("dialog", name="Restored")).to_be_visible()
    await page.get_by_role("link", name="as it was before").click()
    await loaded(page)
    assert await contents(page, "past") == {"in/a.txt": "good", "in/deep/b.txt": "good", "out.txt": "bad"}
    await press(page, "Restore folder…", "Preview", "Restore", "Done")
    assert await contents(page, "past") == damaged

    await press(page, "Point in time")
    time = page.get_by_label("Time (Asia")
    await time.fill("2200-01-01T12:00")
    await time.press("Enter")
    await expect(page.get_by_role("alert")).to_contain_text("future")
    await time.fill("2020-01-01T12:00")
    await time.press("Enter")
    await expect(page).to_have_url(re.compile("at=2020-01-01T06%3A30"))
    await page.goto("/ui/files/past/?at=soon")
    await expect(page.get_by_text("This time cannot be shown")).to_be_visible()


async def test_locks_are_confirmed_and_shown_on_a_phone(open_page, expect, store):
    page = await open_page("/", viewport={"width": 360, "height": 720})
    await api(page, "PUT", "buckets/vault", {})
    await page.goto("/ui/buckets/vault")
    await press(page, "Edit Versioning")
    await page.get_by_label("Keep versions").check()
    await page.get_by_label("Days to keep").fill("30")
    await page.get_by_label("Object Lock").check()
    await page.get_by_label("Default retention").select_option("governance")
    await page.get_by_label("Period").fill("2")
    await press(page, "Save")
    await expect(page.get_by_text("can never be turned off")).to_be_visible()
    assert (await api(page, "GET", "buckets/vault/versioning"))["status"] == "off"
    await confirm(page, "vault")
    await press(page, "Close this note")
    saved = await api(page, "GET", "buckets/vault/versioning")
    assert (saved["keep_days"], saved["default_retention"]["days"]) == (30, 2)

    await page.get_by_role("link", name="vault").click()
    for text in ("first", "second"):
        await store(page, "vault/a.txt", text)
    await page.get_by_role("row", name="a.txt 6 B").click()
    await press(page, "History")
    await page.locator("summary").nth(1).click()
    await press(page, "Legal hold…", "Place hold")
    await expect(page.get_by_text("Legal hold", exact=True)).to_be_visible()
    await expect(page.get_by_role("button", name="Remove…")).to_have_count(0)
    await press(page, "Lift hold…", "Lift hold", "Remove…")
    await page.get_by_label("Bypass governance").check()
    await press(page, "Remove")
    await expect(page.get_by_role("list", name="Versions").locator("summary")).to_have_count(1)
    await expect(page.locator("summary").first).to_be_focused()
    await page.keyboard.press("Enter")
    await press(page, "Retention…")
    await page.get_by_label("Lock mode").select_option("compliance")
    await page.get_by_label("Bypass governance").check()
    await press(page, "Save")
    await confirm(page, "compliance")
    await expect(page.get_by_text("Compliance retention until")).to_be_visible()
    await expect(page.get_by_role("button", name="Remove…")).to_have_count(0)


async def test_breadcrumb_stays_readable_beside_the_buttons_of_history(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "backups")
    await store(page, "backups/daily/2026/december/a", "a")
    await page.goto("/ui/files/backups/daily/2026/december/")
    await expect(page.get_by_role("button", name="Point in time")).to_be_visible()
    steps = page.get_by_role("navigation", name="Folders above").get_by_role("link")
    for width in (1280, 390):
        await page.set_viewport_size({"width": width, "height": 720})
        whole = await steps.evaluate_all("all => all.filter((a) => a.scrollWidth <= a.clientWidth).map((a) => a.text)")
        assert whole == ["Objects", "backups", "daily", "2026", "december"]
        await expect(steps.last).to_be_in_viewport(ratio=0.99)
