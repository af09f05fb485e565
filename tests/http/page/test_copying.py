"""Copying objects and folders in the console."""

from urllib.parse import quote

import pytest

from tests.support.console import ODD, ODD_SHOWN, api, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def contents(page, bucket):
    paths = [one["path"] for one in (await api(page, "GET", f"files/{bucket}"))["files"]]
    return {path: await api(page, "GET", f"files/{bucket}/{quote(path)}") for path in paths}


async def test_a_copy_replaces_only_when_told(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 404",))
    await store(page, f"twins/{quote(ODD)}.txt", "new")
    await store(page, f"twins/{quote(ODD)} (2).txt", "old")
    await page.goto("/ui/files/twins/")
    await page.get_by_role("row", name=f"{ODD_SHOWN}.txt").click()
    await press(page, "Copy")
    await expect(page.get_by_label("To path")).to_have_value(f"{ODD_SHOWN} (2).txt")
    await page.get_by_label("To path").fill("/")
    for bucket, problem in (("twnis", "There is no bucket “twnis”"), ("twins", "would replace an original")):
        await page.get_by_label("To bucket").fill(bucket)
        await press(page, "Copy")
        await expect(page.get_by_role("dialog")).to_contain_text(problem)
    await page.get_by_label("To path").fill(f"{ODD_SHOWN} (2).txt")
    await press(page, "Copy")
    await page.get_by_role("radio", name="Replace").check()
    assert await contents(page, "twins") == {f"{ODD}.txt": "new", f"{ODD} (2).txt": "old"}
    await press(page, "Copy")
    await expect(page.get_by_text("1 object copied")).to_be_visible()
    assert await contents(page, "twins") == {f"{ODD}.txt": "new", f"{ODD} (2).txt": "new"}


@pytest.mark.parametrize("consistency", ["strong", "available"])
async def test_what_is_stored_meanwhile_stays(open_page, expect, store, consistency):
    page = await open_page("/healthz", expected=("status of 412", "status of 501"))
    source, target = f"from-{consistency}", f"to-{consistency}"
    await api(page, "PUT", f"buckets/{target}", {"consistency": consistency})
    for path in ("a", "sub/", "sub/b", "sub/c"):
        await store(page, f"{source}/{path}", "mine")
    for path in ("a", "sub/"):
        await store(page, f"{target}/in/{path}", "theirs")
    await page.goto(f"/ui/files/{source}/")
    await page.get_by_role("row", name="sub").click()
    await page.keyboard.press("Shift+ArrowDown")
    await page.keyboard.press("c")
    await page.get_by_label("To bucket").fill(target)
    await page.get_by_label("To folder").fill("in")
    await press(page, "Copy")
    await expect(page.get_by_role("radio", name="Keep both")).to_be_checked()
    await store(page, f"{target}/in/sub/b", "theirs")
    await press(page, "Copy")
    await expect(page.get_by_text("in/sub/b was stored meanwhile")).to_be_visible()
    theirs = dict.fromkeys(("in/a", "in/sub/", "in/sub/b"), "theirs")
    assert await contents(page, target) == theirs | {"in/a (2)": "mine", "in/sub/c": "mine"}
