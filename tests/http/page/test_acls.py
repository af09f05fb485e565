"""ACLs of single files."""

import pytest

from tests.support.console import api, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_file_is_made_public_once_its_bucket_follows_acls(open_page, expect, store):
    page = await open_page("/healthz")
    await store(page, "mixed-acls/a.txt", "a")
    await page.goto("/ui/buckets/mixed-acls")
    await press(page, "Edit Object ACLs")
    await page.get_by_role("radio", name="Follow ACLs").check()
    await press(page, "Save")
    await page.get_by_role("link", name="mixed-acls").click()
    await page.get_by_role("row", name="a.txt").click()
    section = page.get_by_role("region", name="ACL", exact=True)
    await expect(section).to_contain_text("None")
    await press(page, "Edit ACL")
    await page.get_by_role("radio", name="public-read").check()
    await press(page, "Save")
    await expect(section).to_contain_text("public-read")
    await expect(page.get_by_text("Public: everyone can download")).to_be_visible()
    assert (await api(page, "GET", "acls/mixed-acls/a.txt"))["acl"] == "public-read"
