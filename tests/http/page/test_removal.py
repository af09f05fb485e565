"""The console while a node is removed. These tests change the ring, so they have nodes of their own."""

import socket

import pytest
import pytest_asyncio

from dynafs.local.storage.directory import DataDirectory
from tests.support.lost_nodes import change_ring
from tests.support.processes import PatientCluster

pytestmark = pytest.mark.asyncio(loop_scope="session")

# Each update replaces the charts' legend. A locator finds and reads in two steps, so it could read a detached one.
COLORS = """(mark) => [...document.querySelectorAll(mark)].map((one) => {
    const painted = one.querySelector(".swatch") ?? one.parentElement;
    return [one.textContent, getComputedStyle(painted).color];
})"""


@pytest_asyncio.fixture(loop_scope="session")
async def nodes(browser, tmp_path):
    cluster = PatientCluster(tmp_path / "<b>data", count=4)
    try:
        await cluster.start()
        yield cluster
    finally:
        await cluster.stop()


async def test_the_all_clear_is_shown_only_while_it_holds(open_page, expect, nodes):
    page = await open_page("/ui/cluster", is_logged_in=False, expected=("Failed to load",))
    await change_ring(nodes, "leave n4")
    cleared = page.get_by_text("n4 can be stopped, and its data directory can be erased")
    await expect(cleared).to_contain_text(f"on host {socket.gethostname()}")
    await expect(cleared).to_contain_text(str(nodes.path / "n4"))
    await expect(cleared).to_contain_text("Its audit log is not handed over")
    await expect(page.get_by_text("Next: see the removed nodes below")).to_be_visible()
    DataDirectory(nodes.path / "n4" / "2", "other", "b", "00000000").close()
    await expect(page.get_by_text("its directory contains node b")).to_be_visible()
    await expect(cleared).to_have_count(0)
    await nodes.kill("n1")
    await expect(page.get_by_role("heading", name="Removed nodes")).to_have_count(0)


async def test_nodes_keep_their_colours_after_a_removal(open_page, expect, nodes):
    page = await open_page("/ui/cluster", is_logged_in=False)

    async def colors(count):
        """Return the colours of the ring's arcs and of the charts' legend."""
        found = {}
        for view, mark in (("cluster", ".ring .name"), ("activity", ".legend li")):
            await page.goto(f"/ui/{view}")
            await expect(page.locator(mark)).to_have_count(count)
            found[view] = dict(await page.evaluate(COLORS, mark))
        return found

    before = await colors(4)
    await change_ring(nodes, "leave n2")
    after = await colors(3)
    for view, found in before.items():
        assert len(set(found.values())) == 4
        del found["n2"]
        assert after[view] == found


async def test_names_that_choose_the_same_colour_get_and_keep_different_ones(open_page):
    script = """async (names) => {
        const colors = await import(document.scripts[0].src.replace(/.*(.ui.assets.*)main.js/, "$1colors.js"));
        return names.map(colors.colorsOf("zones", names));
    }"""
    page = await open_page(is_logged_in=False)
    east, north = await page.evaluate(script, ["east", "north"])
    assert east != north
    await page.reload()
    assert await page.evaluate(script, ["north"]) == [north]
    many = await page.evaluate(script, ["north", *"abcdefgh"])
    assert (many[0], len(set(many))) == (north, 6)


async def test_a_plan_names_the_dead_member_that_it_relies_on(open_page, expect, nodes):
    await nodes.kill("n2")
    page = await open_page("/ui/cluster/change", is_logged_in=False)
    await page.get_by_role("button", name="Remove").last.click()
    await expect(page.get_by_text("The plan relies on n2, which is down")).to_be_visible()
    await expect(page.get_by_text("every object keeps at least")).to_have_count(0)
    await page.get_by_role("button", name="Commit").scroll_into_view_if_needed()
