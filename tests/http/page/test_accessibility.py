"""Every view by the rules of axe-core: contrast, names, roles."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from tests.support.console import api, press, serious_findings

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]
Store = Callable[..., Awaitable[None]]

#: {address: what stands there when the view is drawn}
VIEWS = {
    "files/": ".bucket", "files/seen/": ".grid-row", "transfers": ".empty", "cluster": ".health",
    "cluster/change": ".members", "nodes/n2": ".jobs", "activity": ".health", "keys": ".key, .empty",
    "buckets/seen": ".settings", "nowhere": ".empty", "activity/top": ".trace table",
}  # fmt: skip


async def test_views_have_no_serious_findings(open_page: OpenPage, expect: Any, store: Store) -> None:
    """Also with a file selected, and with a dialog open."""
    page = await open_page("/", is_logged_in=False)
    await expect(page.get_by_label("Secret")).to_be_visible()
    found = {"login": await serious_findings(page)}
    page = await open_page("/")
    for name in ("notes.md", "folder/more.md"):
        await store(page, f"seen/{name}", "# Seen\n\nby *axe* and `others`\n", "text/markdown")
    for view, sign in VIEWS.items():
        await page.goto(f"/ui/{view}")
        await expect(page.locator(sign).first).to_be_visible()
        found[view] = await serious_findings(page)
    await api(page, "PUT", "tags/seen/notes.md", {"tags": {"by": "axe"}})
    await page.goto("/ui/buckets/seen")
    for button, sign in (("Edit Quota", "Objects"), ("Edit Tags", "Add a tag")):
        await press(page, button)
        await expect(page.get_by_role("dialog")).to_contain_text(sign)
        found[button] = await serious_findings(page)
        await press(page, "Cancel")
    await page.goto("/ui/keys/sign-on")
    await press(page, "New provider")
    await expect(page.get_by_label("Issuer")).to_be_visible()
    found["provider"] = await serious_findings(page)
    await page.goto("/ui/files/seen/")
    await page.get_by_role("row", name="notes.md").click()
    await expect(page.get_by_role("heading", name="Seen")).to_be_visible()
    await expect(page.get_by_role("region", name="Tags")).to_contain_text("axe")
    found["details"] = await serious_findings(page)
    await page.get_by_role("button", name="Share").click()
    found["dialog"] = await serious_findings(page)
    assert {view: findings for view, findings in found.items() if findings} == {}
