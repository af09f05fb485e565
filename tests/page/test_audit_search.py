"""The search of the audit logs in Activity."""

from urllib.parse import quote

import pytest

from dynafs.cli.terminal import shown
from tests.support.console import api

pytestmark = pytest.mark.asyncio(loop_scope="session")

NAME = "<img src=x onerror=alert(1)>\x1b[31m\n\u202egnp.exe"


async def test_the_search_shows_who_deleted_an_object_and_what_it_cannot_know(open_page, expect, store):
    page = await open_page("/ui/activity")
    for path in (quote(NAME), *range(50)):
        await store(page, f"audited/dir/{path}", "x")
    await api(page, "POST", "deletes/audited", {"files": [{"path": f"dir/{one}"} for one in (NAME, 1, 2, 3, 4)]})
    section = page.get_by_role("region", name="Audit log")
    rows = section.locator("tbody tr")

    async def search(target, operation):
        await section.get_by_label("Object").fill(target)
        await section.get_by_label("Operation").select_option(operation)
        await section.get_by_role("button", name="Search", exact=True).click()

    await search("audited/dir/<img*", "delete")
    await expect(rows.get_by_role("cell")).to_contain_text(["token", "127.0.0.1", "DeleteObjects", shown(NAME)])
    await expect(section.locator("img")).to_have_count(0)
    await expect(section).to_contain_text("the logs reach back to")
    await search("audited/dir/", "")
    await expect(rows).to_have_count(50)
    await section.get_by_role("button", name="Search further").click()
    await expect(rows).to_have_count(52)
    await search("audited/dir/1", "read")
    await expect(section.get_by_role("status")).to_have_text("No match, but the search is incomplete:")
    await expect(section).to_contain_text("set audit.reads = true")
