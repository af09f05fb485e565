"""Incomplete uploads in a bucket's settings."""

import pytest

from tests.support.console import api, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_uploads_are_listed_as_text_and_active_ones_are_aborted_only_on_request(open_page, expect):
    page = await open_page("/healthz")
    await api(page, "PUT", "buckets/littered", {})
    for path in ("<img src=x>\n\u202e", "logs/a", "logs/b", "one"):
        upload = await api(page, "POST", "uploads", {"bucket": "littered", "path": path})
        await api(page, "PUT", f"uploads/{upload['id']}/parts/1", bytes(1024))
    await page.route("**/littered/uploads*", lambda route: route.continue_(url=with_small_pages(route.request.url)))
    await page.goto("/ui/buckets/littered")
    summary, names = page.get_by_role("region", name="Incomplete uploads"), page.get_by_role("rowheader")
    await expect(summary).to_contain_text("At least 3 uploads (3.0 KiB)")
    await press(page, "Manage Incomplete uploads", "Show more")
    await expect(names).to_have_text([r"<img src=x>\n\u202e", "logs/a", "logs/b", "one"])

    await press(page, "Abort one", "Abort")
    await expect(page.get_by_text("Tick the box")).to_be_visible()
    await page.get_by_label("may be in progress").check()
    await press(page, "Abort")
    await expect(names).to_have_count(3)
    await page.get_by_label("Idle for").select_option("A day or more")
    await expect(names).to_have_count(0)
    await page.get_by_label("Idle for").select_option("Any time")
    await page.get_by_label("Path begins with").fill("logs/")
    await expect(names).to_have_count(2)
    await press(page, "Abort these…")
    await page.get_by_label("Also abort 2 uploads (2.0 KiB)").check()
    await press(page, "Abort")
    await expect(page.get_by_text("No incomplete uploads")).to_be_visible()
    await press(page, "Close")
    await expect(summary).to_contain_text("1 upload (1.0 KiB)")


def with_small_pages(url):
    return f"{url}{'&' if '?' in url else '?'}limit=3"
