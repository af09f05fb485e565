"""Tags of files and buckets, quotas, the filter of buckets, and the folder picker."""

import re

import pytest

from tests.support.console import api, make_versioned, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def add_tag(page, key, value):
    await press(page, "Add a tag")
    await page.keyboard.type(key)
    await page.get_by_label("Value").last.fill(value)


async def test_file_tags_are_shown_and_edited_without_a_new_version(open_page, expect, store):
    page = await open_page("/healthz", expected=("400",))
    await make_versioned(page, "tagged")
    await store(page, "tagged/a.txt", "a")
    await api(page, "PUT", "tags/tagged/a.txt", {"tags": {"old": " kept "}})
    await page.goto("/ui/files/tagged/")
    await page.get_by_role("row", name="a.txt").click()
    section, dialog = page.get_by_role("region", name="Tags"), page.get_by_role("dialog")
    await expect(page.get_by_role("button", name="History")).to_be_visible()
    await expect(section.get_by_role("term")).to_have_text(["old"])
    await press(page, "Edit tags")
    await add_tag(page, "old", "again")
    await press(page, "Save")
    await expect(dialog).to_contain_text("“old” is there twice")
    await page.get_by_label("Key").last.fill("a<b")
    await press(page, "Save")
    await expect(dialog).to_contain_text("a tag key has 1 to 128 letters")
    await page.get_by_label("Key").last.fill("new")
    await page.keyboard.press("Enter")
    await expect(section.get_by_role("term")).to_have_text(["new", "old"])
    await expect(page.get_by_role("button", name="Edit tags")).to_be_focused()
    assert (await api(page, "GET", "tags/tagged/a.txt"))["tags"] == {"new": "again", "old": " kept "}
    assert len((await api(page, "GET", "versions/tagged/a.txt"))["versions"]) == 1

    await press(page, "Edit tags")
    await expect(dialog).to_be_visible()
    await store(page, "tagged/a.txt", "bb")
    await press(page, "Save")
    await expect(dialog).to_contain_text("someone else has changed")
    assert (await api(page, "GET", "tags/tagged/a.txt"))["tags"] == {}
    await expect(page.get_by_text("2 bytes")).to_be_visible()
    await press(page, "Cancel", "History")
    await page.locator(".file-history summary").nth(1).click()
    await expect(section.get_by_role("term")).to_have_text(["new", "old"])


async def test_bucket_gets_tags_and_a_quota_and_is_found(open_page, expect):
    page = await open_page("/healthz", expected=("400", "412"), viewport={"width": 390, "height": 780})
    for name in ("capped-Photos", "capped-films"):
        await api(page, "PUT", f"buckets/{name}", {})
    bucket, dialog = "buckets/capped-Photos", page.get_by_role("dialog")
    await page.goto("/ui/buckets/capped-Photos")
    await press(page, "Edit Tags")
    await add_tag(page, "team", "web")
    await api(page, "PUT", f"{bucket}/tags", {"tags": {"theirs": ""}})
    await press(page, "Save")
    await expect(dialog).to_contain_text("someone else has changed")
    await press(page, "Cancel", "Edit Tags", "Remove this tag")
    await add_tag(page, "team", "web")
    await press(page, "Save")
    await expect(dialog).to_have_count(0)
    assert await api(page, "GET", f"{bucket}/tags") == {"tags": {"team": "web"}}

    async def quota_after(button, **typed):
        await press(page, "Edit Quota")
        for label, text in typed.items():
            await dialog.get_by_label(re.compile(f"^{label}")).fill(text)
        await press(page, button)
        await expect(dialog).to_have_count(0)
        return (await api(page, "GET", bucket))["quota"]

    await press(page, "Edit Quota")
    await dialog.get_by_label(re.compile("^Size")).fill("plenty")
    await press(page, "Save")
    await expect(dialog.get_by_role("alert")).to_contain_text("plenty")
    await press(page, "Cancel")
    assert await quota_after("Save", Size="1.5 gib") == {"files_max": None, "size_bytes_max": 3 << 29}
    assert await quota_after("Save", Size="1234567") == {"files_max": None, "size_bytes_max": 1234567}
    # The size is shown rounded, and stays exact while it is not edited.
    assert await quota_after("Save", Objects="12,000") == {"files_max": 12000, "size_bytes_max": 1234567}
    assert await quota_after("Remove quota") == {"files_max": None, "size_bytes_max": None}
    assert await page.evaluate("document.querySelector('.view-body').scrollWidth") <= 390

    await page.get_by_role("link", name="Objects").first.click()
    await expect(page.get_by_role("link", name="capped-films")).to_be_visible()
    await page.keyboard.press("/")
    await page.keyboard.type("PED-pho")
    await expect(page.locator(".bucket:visible strong")).to_have_text(["capped-Photos"])
    await page.keyboard.type("!")
    await expect(page.get_by_text("No bucket has “PED-pho!” in its name")).to_be_visible()


async def test_folder_is_uploaded_through_the_picker(open_page, expect, tree):
    page = await open_page("/healthz")
    await api(page, "PUT", "buckets/picked", {})
    await page.goto("/ui/files/picked/trips/")
    async with page.expect_file_chooser() as chooser:
        await press(page, "Upload folder")
    await (await chooser.value).set_files(tree)
    await page.get_by_role("link", name="Transfers").first.click()
    await expect(page.locator(".transfer", has_text="Stored")).to_have_count(2)
    listed = (await api(page, "GET", "files/picked"))["files"]
    assert [one["path"] for one in listed] == ["trips/holiday/day one/plan.txt", "trips/holiday/notes.md"]
