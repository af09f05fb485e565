"""Every view by the rules of axe-core: contrast, names, roles."""

from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from tests.support.console import api, loaded, press

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]
Store = Callable[..., Awaitable[None]]

#: {address: what stands there when the view is drawn}
VIEWS = {
    "files/": ".bucket", "files/seen/": ".grid-row", "transfers": ".empty", "cluster": ".health",
    "cluster/change": ".members", "nodes/n2": ".jobs", "activity": ".health", "keys": ".key, .empty",
    "nowhere": ".empty",
}  # fmt: skip
GRAVE = ("serious", "critical")


async def _findings(page: Any) -> list[str]:
    """Return what is serious in the present view, in both colour schemes. They differ in contrast alone."""
    from axe_playwright_python.async_playwright import Axe  # noqa: PLC0415

    await loaded(page)
    found = []
    for scheme, options in (("light", None), ("dark", {"runOnly": ["color-contrast"]})):
        await page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
        for one in (await Axe().run(page, options=options)).response["violations"]:
            if one["impact"] in GRAVE:
                found += [f"{scheme}, {one['id']}: {node['html'][:150]}" for node in one["nodes"]]
    return found


async def test_views_have_no_serious_findings(open_page: OpenPage, expect: Any, store: Store) -> None:
    """Also with a file selected, and with a dialog open."""
    page = await open_page("/", is_logged_in=False)
    await expect(page.get_by_label("Secret")).to_be_visible()
    found = {"login": await _findings(page)}
    page = await open_page("/")
    for name in ("notes.md", "folder/more.md"):
        await store(page, f"seen/{name}", "# Seen\n\nby *axe* and `others`\n", "text/markdown")
    for view, sign in VIEWS.items():
        await page.goto(f"/ui/{view}")
        await expect(page.locator(sign).first).to_be_visible()
        found[view] = await _findings(page)
    await api(page, "PUT", "tags/seen/notes.md", {"tags": {"by": "axe"}})
    await page.goto("/ui/files/seen/")
    for button, sign in (("Quota", "Files"), ("Tags", "Add a tag")):
        await press(page, button)
        await expect(page.get_by_role("dialog")).to_contain_text(sign)
        found[button] = await _findings(page)
        await press(page, "Cancel")
    await page.get_by_role("row", name="notes.md").click()
    await expect(page.get_by_role("heading", name="Seen")).to_be_visible()
    await expect(page.get_by_role("region", name="Tags")).to_contain_text("axe")
    found["details"] = await _findings(page)
    await page.get_by_role("button", name="Share").click()
    found["dialog"] = await _findings(page)
    assert {view: findings for view, findings in found.items() if findings} == {}
