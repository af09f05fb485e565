"""Joins and restarts in the console. These tests change the ring and end nodes, so they have nodes of their own."""

import os
import re

import pytest
import pytest_asyncio

from tests.support.lost_nodes import add_nodes, run, wait_for
from tests.support.processes import PatientCluster
from tests.support.stored_files import read_back, store
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest_asyncio.fixture(loop_scope="session")
async def nodes(browser, tmp_path):
    cluster = PatientCluster(tmp_path / "data")
    try:
        await cluster.start()
        yield cluster
    finally:
        await cluster.stop()


async def confirm(page, word):
    await page.get_by_role("dialog").get_by_role("textbox").fill(word)
    await page.keyboard.press("Enter")


async def test_a_join_is_taken_back_while_it_moves(open_page, expect, nodes):
    files = await store(nodes, {f"f{number}": os.urandom(200_000) for number in range(40)})
    await run(nodes, "ring throttle 0.01")
    page = await open_page("/ui/cluster/change", is_logged_in=False, expected=("Failed to load",))
    take_back = page.get_by_role("button", name="Take it back")
    await add_nodes(nodes, "n4")
    await page.get_by_role("button", name="Add n4").click()
    await expect(take_back).to_have_count(0)
    await page.get_by_role("button", name="Commit").click()
    await confirm(page, "commit")
    await expect(page.get_by_label("Data that n4 has fetched")).to_have_attribute("value", re.compile(r"^0\.[1-9]"))
    await expect(take_back).to_be_visible()

    # This depends on the join, and cannot be planned without it.
    await page.get_by_role("link", name="Change the ring").click()
    await page.get_by_role("button", name="Remove").first.click()
    await expect(page.get_by_text("can begin when the running one has ended")).to_be_visible()
    await take_back.click()
    await page.get_by_role("dialog").get_by_role("button", name="Take it back").click()
    await expect(page.get_by_text("No ring can be built from the staged changes")).to_be_visible()
    await page.get_by_role("button", name="Discard these changes").click()
    await expect(page.locator(".members strong")).to_have_text(["n1", "n2", "n3"])
    await expect(take_back).to_have_count(0)
    await read_back(nodes, files)

    await page.goto("/ui/cluster")
    await expect(page.locator(".history li").first).to_contain_text("cancelled")
    await expect(page.get_by_text("n4 can be stopped, and")).to_be_visible()
    await nodes.stop("n4")
    await expect(page.get_by_text("n4 can be stopped, and")).to_have_count(0)
    await expect(page.get_by_text("keep its disk")).to_have_count(0)


async def test_a_restart_promises_what_the_node_says(open_page, expect, nodes):
    def starts():
        return nodes.log("n2").read_text().count("node.started")

    await wait_for(nodes, "ring check", "all 3 nodes are up and agree")
    page = await open_page("/ui/nodes/n2", is_logged_in=False, expected=("Failed to load",))
    dialog = page.get_by_role("dialog")
    await page.get_by_role("button", name="Restart").click()
    await expect(dialog).to_contain_text("The other nodes serve its objects meanwhile")
    await nodes.kill("n3")
    await confirm(page, "n2")
    await expect(dialog.get_by_role("alert")).to_contain_text("n3 is down")
    await dialog.get_by_role("button", name="Cancel").click()

    await page.get_by_role("button", name="Restart").click()
    await expect(dialog).to_contain_text(re.compile("Requests will fail until it is back.*n3 is down"))
    assert starts() == 1
    await confirm(page, "force")
    await until(lambda: starts() == 2, 60)
