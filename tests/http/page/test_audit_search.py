"""The search of the audit logs, and their latest entries, in Activity."""

import re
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
    await page.set_viewport_size({"width": 390, "height": 900})
    await rows.evaluate("one => one.scrollIntoView({block: 'center', inline: 'start'})")
    for text in ("DeleteObjects", "audited/dir/"):
        await expect(rows.locator("td", has_text=text)).to_be_in_viewport(ratio=0.99)
    await expect(section).to_contain_text("the logs reach back to")
    await search("audited/di", "")
    await expect(section).to_contain_text("for a part of one, write *part*")
    await search("*gnp.exe", "write")
    await expect(rows).to_have_count(1)
    await search("audited/dir", "")
    await expect(rows).to_have_count(50)
    await section.get_by_role("button", name="Search further").click()
    await expect(rows).to_have_count(52)
    await search("audited/dir/1", "read")
    await expect(section.get_by_role("status")).to_have_text("No match, but the search is incomplete:")
    await expect(section).to_contain_text("set audit.reads = true")


async def test_latest_changes_name_the_keys_that_can_be_listed(open_page, expect):
    page = await open_page("/healthz", expected=("status of 403",))
    made = await api(page, "POST", "keys", {"name": "<img src=x>", "grants": {"named": ["read", "write"]}})
    key = made["key"]["id"]
    await api(page, "PUT", "buckets/named", {})
    await page.request.put("/v1/files/named/a", data="a", headers={"Authorization": f"Bearer {key}.{made['secret']}"})
    await api(page, "POST", f"keys/{key}/deny", {"bucket": "named", "rights": ["write"]})
    changes = page.locator(".changes-section")

    async def expect_key_as(name):
        await page.goto("/ui/activity")
        await expect(changes).to_contain_text(f"{name} stored named/a")
        await expect(changes).to_contain_text(f"changed the key {name}")

    await expect_key_as("<img src=x>")
    await expect(changes.locator("img")).to_have_count(0)
    await page.route("**/v1/keys", lambda route: route.fulfill(status=403))
    await expect_key_as(key)
    await page.unroute("**/v1/keys")
    await api(page, "DELETE", f"keys/{key}")
    await expect_key_as(key)


async def test_latest_changes_name_what_a_delete_of_many_has_deleted(open_page, expect, store):
    page = await open_page("/healthz")
    long_paths = [f"{'x' * 900}{number}" for number in range(5)]
    for paths in (["one.txt"], long_paths):
        for path in paths:
            await store(page, f"swept/{path}", "x")
        await api(page, "POST", "deletes/swept", {"files": [{"path": path} for path in paths]})
    await page.goto("/ui/activity")
    await expect(page.locator(".changes-section")).to_contain_text("deleted swept/one.txt")
    await expect(page.locator(".changes-section")).to_contain_text(re.compile(r"deleted swept/x+\d and 4 more"))
