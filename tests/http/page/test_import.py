"""The console while the store imports MinIO's volume."""

import colorsys

import pytest

from tests.support.paused_import import paused_import
from tools.stress.migration.source import ROOT_PASSWORD, ROOT_USER

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_import_shows_its_progress_calmly_and_no_empty_bucket(browser, expect, tmp_path):
    with paused_import(tmp_path, DYNAFS_NODES_PER_DISK="3") as (server, resume):
        async with await browser.new_context(base_url=server.console_url) as context:
            page = await context.new_page()
            await page.goto("/ui/cluster")
            await page.get_by_label("Access key").fill(ROOT_USER)
            await page.get_by_label("Secret key").fill(ROOT_PASSWORD)
            await page.get_by_role("button", name="Log in").click()
            await expect(page.locator(".health.advice")).to_contain_text("The import from MinIO is under way")
            for path in ("/ui/files/docs/", "/ui/files/"):
                await page.goto(path)
                await expect(page.locator(".banner.advice")).to_contain_text("MinIO's volume")
                await expect(page.get_by_role("heading")).to_have_text("Your objects are on their way from MinIO")
                await expect(page.locator(".bad, .failure")).to_have_count(0)
            resume()
            await expect(page.locator(".bucket")).to_contain_text("1 object")
            await expect(page.locator(".banner.advice")).to_be_hidden()


@pytest.mark.parametrize("scheme", ["light", "dark"])
async def test_no_node_gets_red_or_orange(open_page, scheme):
    page = await open_page(color_scheme=scheme)
    for number in range(6):
        colour = await page.evaluate(f"getComputedStyle(document.body).getPropertyValue('--series-{number}')")
        hue, _, _ = colorsys.rgb_to_hsv(*bytes.fromhex(colour.removeprefix("#")))
        assert 45 < 360 * hue < 300, colour
