"""Capacity on the cluster page."""

import re

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_capacity_fits_on_a_phone(open_page, expect):
    page = await open_page("/ui/cluster", viewport={"width": 360, "height": 1200})
    section = page.locator(".space")
    await expect(section).to_contain_text(re.compile(r"Room for about [\d.]+ .iB more with 3 replicas"))
    await expect(section).to_contain_text("n1, n2, n3 share a file system")
    free = section.locator(".capacity").get_by_role("cell").last
    await expect(free).to_contain_text("iB")
    # Other tests leave lifecycle rules that wait, which the page lists above. The section itself has the page's width.
    await section.evaluate("one => one.scrollIntoView()")
    await expect(free).to_be_in_viewport(ratio=0.9)
    assert await section.locator(".scroll", has_text="What frees it").evaluate("a => a.scrollWidth <= a.clientWidth")


async def test_node_shows_its_index_device(open_page, expect):
    page = await open_page("/ui/nodes/n2")
    await expect(page.locator("dl.facts")).to_contain_text(re.compile(r"Free on the index device[\d.]+ .iB"))
    await expect(page.locator("dl.facts")).to_contain_text(re.compile("Saved.*Pending compaction"))
    await page.goto("/ui/nodes/n1")
    await expect(page.locator("dl.facts")).not_to_contain_text("index device")


async def test_equal_disks_need_no_other_weights(open_page, expect):
    page = await open_page("/ui/cluster/change", expected=("409",))
    await page.get_by_role("button", name="Follow disk sizes").click()
    await expect(page.get_by_text("follow the sizes of the disks already")).to_be_visible()
