"""A machine with several nodes in the console."""

import pytest

from tests.page.conftest import Watch
from tests.support.machines import Machine

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_a_machine_is_one_row_with_a_page_of_its_own(browser, expect, tmp_path):
    from tests.support.browser import WAIT_MS_MAX, log_in  # noqa: PLC0415

    box = Machine(tmp_path, "box")
    context = await browser.new_context(base_url=box.url)
    context.set_default_timeout(WAIT_MS_MAX)
    try:
        await box.start([tmp_path / "data"], "--nodes-per-disk=2")
        await box.settled(2)
        await log_in(context, box.token)
        page = await context.new_page()
        watch = Watch(page, box.url)
        await page.goto("/ui/cluster")
        await expect(page.locator(".ring-and-nodes tbody tr")).to_contain_text("Up, 2 nodes on 1 disk")
        await expect(page.locator(".capacity tbody th")).to_have_text(["box"])
        await page.get_by_role("link", name="box", exact=True).click()
        await expect(page.get_by_role("rowheader")).to_have_text(["box-1", "box-2"])
        await page.reload()
        await expect(page.get_by_role("rowheader")).to_have_count(2)
        assert watch.problems == []
        await page.get_by_role("button", name="Drain").click()
        await expect(page.locator("body")).to_contain_text("without box 32 partitions")
    finally:
        await context.close()
        await box.stop()
