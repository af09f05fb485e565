"""Encrypted files in the console, on a node of their own: encryption cannot be turned off."""

import pytest
import pytest_asyncio

from dynafs.client import DynafsClient
from tests.support.console import download, press
from tests.support.encrypted_files import ENCRYPTED, WITH_KEY, put_with_customer_key, turn_on
from tests.support.local_cluster import LocalCluster

pytestmark = pytest.mark.asyncio(loop_scope="session")


@pytest_asyncio.fixture(loop_scope="session")
async def nodes(tmp_path, token):
    cluster = LocalCluster(tmp_path, count=1, n=1, r=1, w=1, http={"token": token}, encryption=WITH_KEY)
    await cluster.launch("n1")
    yield cluster
    await cluster.stop()


async def test_files_are_marked_and_only_readable_ones_are_offered(nodes, token, open_page, expect):
    async with DynafsClient(nodes.url(), token) as client:
        await turn_on(client)
        await client.put("demo", "plain.txt", b"plain")
        await client.set_versioning("demo", status="enabled")
        await client.put("demo", "master.txt", b"readable words", headers=ENCRYPTED)
    await put_with_customer_key(nodes, "demo", "locked.txt", b"secret")
    page = await open_page("/ui/files/demo/")
    panel = page.get_by_role("complementary", name="Details")
    await expect(page.get_by_role("img", name="Encrypted with")).to_have_count(2)
    await page.get_by_role("row", name="master.txt").click()
    await expect(panel).to_contain_text("readable words")
    await expect(panel).to_contain_text("SSE-S3")
    assert (await download(page)).read_bytes() == b"readable words"
    await page.get_by_role("row", name="locked.txt").click()
    await expect(panel).to_contain_text("(SSE-C). Only an S3 client")
    await expect(page.get_by_role("link", name="Download")).to_have_count(0)
    await press(page, "History")
    await panel.locator("summary").click()
    await expect(panel).to_contain_text("SSE-C")
    await expect(page.get_by_role("link", name="Download")).to_have_count(0)


async def test_settings_show_and_change_the_default(nodes, token, open_page, expect, monkeypatch):
    monkeypatch.setattr("dynafs.objects.catalog.bucket_settings.LIFETIME_S", 0.1)
    async with DynafsClient(nodes.url(), token) as client:
        await client.put("demo", "plain.txt", b"plain")
        page = await open_page("/ui/buckets/demo", expected=("status of 501",))
        summary = page.get_by_role("region", name="Encryption")
        await press(page, "Edit Encryption")
        await page.get_by_label("Encrypt new objects").check()
        await press(page, "Save")
        await expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("dynafs encryption on")
        await turn_on(client)
        await press(page, "Save")
        await expect(summary).to_contain_text("On: new objects are encrypted")
        await turn_on(client, for_all=True)
    await page.reload()
    await expect(summary).to_contain_text("On for all buckets")
