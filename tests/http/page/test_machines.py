"""A machine with several nodes in the console."""

import re

import pytest

from tests.support.event_receiver import EventReceiver
from tests.support.machines import Machine
from tests.support.page.watching import Watch
from tests.support.storage.mounts import mounts  # noqa: F401  a fixture
from tests.support.waiting import until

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
        await expect(page.locator("body")).to_contain_text("without box no node is left")
        await page.get_by_role("button", name="Restart").click()
        await expect(page.get_by_role("dialog")).to_contain_text("Requests will fail until it is back: without box")
    finally:
        await context.close()
        await box.stop()


async def test_a_dead_disk_shows_with_its_cause_and_is_told_to_a_webhook(browser, expect, tmp_path, mounts):  # noqa: F811
    from tests.support.browser import WAIT_MS_MAX, log_in  # noqa: PLC0415

    box, disks = Machine(tmp_path, "box"), [mounts.disk(name) for name in "ab"]
    context = await browser.new_context(base_url=box.url)
    context.set_default_timeout(WAIT_MS_MAX)
    try:
        await box.start(disks, "--set=outbound.status_delay_s=1")
        await box.settled(2)
        async with EventReceiver() as hook, box.client() as client:
            await client.set_target("ops", hook.url, gets_status=True)
            mounts.unmount(disks[0])
            await until(lambda: any(f"the disk {disks[0]} of box has failed" in one["text"] for one in hook.bodies))
        await log_in(context, box.token)
        page = await context.new_page()
        await page.goto("/ui/cluster")
        await expect(page.locator(".disks tbody th")).to_have_text(list(map(str, disks)))
        dead, alive = await page.locator(".disks tbody tr").all()
        await expect(dead).to_contain_text(re.compile("Failed.*box-1 is missing"))
        await expect(alive).to_contain_text(re.compile("OK.*% of 512"))
    finally:
        await context.close()
        await box.stop()
