"""The console's views of erasure-coded files. They have their own nodes, since a code changes a cluster permanently."""

import os

import pytest

from tests.support.coding import turn_code_on
from tests.support.local_cluster import LocalCluster
from tests.support.stored_files import store

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_census_and_details_show_fragments_and_what_survives(browser, expect, tmp_path) -> None:
    cluster = LocalCluster(tmp_path)
    page = await browser.new_page(base_url=cluster.url())
    try:
        await cluster.start()
        await turn_code_on(cluster)
        await store(cluster, {"large.bin": os.urandom(600_000)})
        await page.goto("/ui/cluster")
        await page.get_by_role("button", name="Count replicas now").click()
        await expect(page.locator(".census")).to_contain_text(
            "1 coded, 0 whole, 0 degraded. The least protected object may not survive the loss of one disk, because "
            "nodes share it."
        )
        await cluster.stop("n3")
        await page.goto("/ui/files/demo/")
        await page.get_by_role("row", name="large.bin").click()
        await expect(page.locator(".fragment.held")).to_have_count(4)
        await expect(page.locator(".fragment.lacking")).to_have_count(2)
        await expect(page.locator(".copies")).to_contain_text("may not survive the loss of another disk")
    finally:
        await page.close()
        await cluster.stop()
