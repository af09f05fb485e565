"""Releases and outages in the console, and that its pages agree on what data survives."""

import re

import pytest

from dynafs import __version__
from dynafs.api.operating.coding import Tolerance
from dynafs.api.operating.placement import Survival
from dynafs.cli.operating.census import survival_in_words

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_a_node_shows_its_release_or_since_when_it_is_down(open_page, expect, nodes):
    page = await open_page("/ui/cluster")
    row = page.locator(".ring-and-nodes").get_by_role("row", name="n3")
    await expect(row).to_contain_text(__version__)
    await nodes.kill("n3")
    try:
        await expect(row).to_contain_text(re.compile(r"Down\s*since .*\d:\d\d"))
        await expect(page.locator(".health")).to_contain_text(re.compile(r"steps in, at about \S+ \d\d:\d\d UTC"))
        await row.get_by_role("link").click()
        await expect(page.locator(".facts")).to_contain_text("Down since")
    finally:
        await nodes.start("n3")
    await expect(page.locator(".facts")).to_contain_text(f"Release{__version__}")
    await expect(page.locator(".facts")).not_to_contain_text("Down since")


async def test_nodes_on_one_disk_get_no_green_tick_and_no_object_survives_it(open_page, expect, store):
    page = await open_page("/ui/cluster")
    await expect(page.locator(".health.advice")).to_contain_text("losing one disk would lose data")
    await store(page, "one-disk/a.txt", "a")
    await page.goto("/ui/files/one-disk/")
    await page.get_by_role("row", name="a.txt").click()
    await expect(page.locator(".copies")).to_contain_text(
        "may not survive the loss of one disk, because nodes share it"
    )


async def test_a_single_replica_is_lost_with_its_disk(open_page):
    script = """async () => {
        const format = await import(document.scripts[0].src.replace(/.*(.ui.assets.*)main.js/, "$1format.js"));
        return [1, 3].map((replicas) => format.survivalInWords({ disks: 0, zones: 0 }, null, replicas));
    }"""
    page = await open_page()
    assert await page.evaluate(script) == ["is lost if its disk fails", "may not survive the loss of another disk"]


@pytest.mark.parametrize(("zones", "machines", "fatal"), [(2, 0, "machine"), (0, 0, "machine"), (0, 2, "zone")])
async def test_console_and_census_name_the_smallest_loss_that_is_fatal(open_page, zones, machines, fatal):
    script = """async ([zones, machines]) => {
        const format = await import(document.scripts[0].src.replace(/.*(.ui.assets.*)main.js/, "$1format.js"));
        return format.survivalInWords({ disks: 2, zones }, { disks: 2, machines }, 3);
    }"""
    page = await open_page()
    expected = f"survives the loss of 2 more disks, but not of a {fatal}"
    assert await page.evaluate(script, [zones, machines]) == expected
    hardware = Tolerance(zones=zones, machines=machines, disks=2)
    assert survival_in_words(Survival(disks=2, zones=zones), hardware, 3) == expected
