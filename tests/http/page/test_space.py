"""Space on the cluster page, and the quota that counts uploads."""

import os
import re

import pytest
import pytest_asyncio

from tests.support.console import api, make_versioned
from tests.support.processes import PatientCluster

pytestmark = pytest.mark.asyncio(loop_scope="session")
CONSOLE = {"X-Dynafs-Console": "1"}


@pytest_asyncio.fixture(loop_scope="session")
async def nodes(browser, tmp_path, token):
    """Return a node of its own: with the long timeouts of the shared ones, a reclaim takes a minute."""
    cluster = PatientCluster(tmp_path / "data", 1)
    cluster.environment = {"n1": {"DYNAFS_HTTP_TOKEN": token}}
    try:
        await cluster.start()
        yield cluster
    finally:
        await cluster.stop()


async def test_incomplete_upload_is_in_the_bar_and_can_be_limited_and_freed(open_page, expect, store):
    page = await open_page("/healthz")
    await store(page, "spacious/file", os.urandom(1 << 20))
    begun = await page.request.post("/v1/uploads", data={"bucket": "spacious", "path": "big"}, headers=CONSOLE)
    upload = f"/v1/uploads/{(await begun.json())['id']}"
    await page.request.put(f"{upload}/parts/1", data=os.urandom(2 << 20), headers=CONSOLE)
    await page.goto("/ui/cluster")
    await expect(page.locator(".space").get_by_role("row", name="--abort")).to_contain_text("incomplete uploads")
    await expect(page.locator(".space-bar rect", has_text="incomplete uploads")).to_be_visible()
    widths = await page.locator(".space-bar rect").evaluate_all("all => all.map((one) => one.getBBox().width)")
    assert sum(widths) == pytest.approx((await page.locator(".space-bar").bounding_box())["width"], abs=1)

    await page.goto("/ui/buckets/spacious")
    await page.get_by_role("button", name="Edit Quota").click()
    await page.get_by_label("Size, such as").fill("3 MiB")
    await page.get_by_label("Count incomplete uploads").check()
    await page.get_by_role("button", name="Save").click()
    await expect(page.get_by_role("dialog")).to_have_count(0)
    assert (await page.request.put(f"{upload}/parts/2", data=b"x", headers=CONSOLE)).status == 403

    await page.request.delete(upload, headers=CONSOLE)
    await page.goto("/ui/cluster")
    await expect(page.get_by_role("heading", name=re.compile("Space|Capacity"))).to_have_text(["Space"])
    await expect(page.locator(".space")).to_contain_text(re.compile("Room for about.*The data directories take"))
    await expect(page.get_by_text("Reclaimable")).to_have_count(0)
    await page.get_by_role("button", name="Reclaim now").click()
    await expect(page.locator(".notes")).to_contain_text(re.compile(r"Freed [\d.]+ .iB"))


async def test_delete_that_keeps_a_version_is_seen_without_a_reload(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "kept")
    await store(page, "kept/file", os.urandom(1 << 20))
    await page.clock.install()
    await page.goto("/ui/cluster")
    cells = page.locator(".space").get_by_role("row", name="kept").last.get_by_role("cell")
    await expect(cells).to_have_text([re.compile("MiB"), "0 B", "0 B", "0 B"])
    await api(page, "DELETE", "files/kept/file")
    assert (await api(page, "GET", "space"))["buckets"][0]["versions_bytes"] == 1 << 20
    await page.clock.fast_forward(60_000)
    await expect(cells).to_have_text(["0 B", re.compile("MiB"), "0 B", "0 B"])
