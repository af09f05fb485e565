"""What the console hands out for other programs: new keys, the S3 endpoint, links and commands."""

import asyncio
import os
from contextlib import closing
from datetime import UTC, datetime, timedelta

import boto3
import pytest
import pytest_asyncio

from dynafs.config.endpoint import read_endpoint
from tests.support.managed_node import port_variables, serving

pytestmark = pytest.mark.asyncio(loop_scope="session")

ADVERTISED = "files.example:8080"  # never dialled


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def endpoint(tmp_path_factory):
    """Return the endpoint of a node with --data that has HTTPS and S3, and advertises a name."""
    folder = tmp_path_factory.mktemp("managed")
    variables = {"DYNAFS_HTTP_TLS_AUTO": "true", "DYNAFS_HTTP_ADVERTISE": ADVERTISED, "DYNAFS_BUCKETS": "empty,shared"}
    async with serving(folder / "log", "serve", "--data", folder / "data", **port_variables(), **variables):
        yield read_endpoint(folder / "data")


@pytest_asyncio.fixture(loop_scope="session")
async def page(browser, endpoint):
    """Return a logged-in page of that node, as wide as a phone."""
    from tests.support.browser import ORDERLY_REQUESTS, log_in  # noqa: PLC0415

    options = {"viewport": {"width": 390, "height": 844}, "permissions": ["clipboard-read", "clipboard-write"]}
    async with await browser.new_context(base_url=endpoint.url, ignore_https_errors=True, **options) as context:
        await context.add_init_script(ORDERLY_REQUESTS)
        await log_in(context, endpoint.token({}))
        yield await context.new_page()


async def test_a_new_key_has_what_an_s3_client_needs(page, expect, endpoint):
    await page.goto("/ui/keys")
    await page.get_by_role("button", name="New key").click()
    dialog, copied = page.get_by_role("dialog"), []
    await dialog.get_by_label("Name").fill("app")
    await dialog.get_by_label("Bucket").fill("shared")
    await dialog.get_by_role("button", name="Make key").click()
    for label in ("Access key id", "Secret access key", "S3 endpoint", "Region"):
        field = dialog.get_by_role("group", name=label)
        await expect(field).to_be_in_viewport(ratio=1)
        assert await field.locator("code").evaluate("one => one.scrollWidth <= one.clientWidth"), label
        await field.get_by_role("button").click()
        copied.append(await field.locator("code").inner_text())
        while await page.evaluate("navigator.clipboard.readText()") != copied[-1]:
            await asyncio.sleep(0.02)
    key_id, secret, url, region = copied
    assert url == endpoint.s3_url
    options = {"aws_access_key_id": key_id, "aws_secret_access_key": secret, "verify": endpoint.ca}
    with closing(boto3.client("s3", region, endpoint_url=url, **options)) as s3:
        assert s3.list_objects_v2(Bucket="shared")["Name"] == "shared"


async def test_the_s3_endpoint_stays_in_sight(page, expect, endpoint):
    for path in ("/ui/files/", "/ui/keys"):
        await page.goto(path)
        await expect(page.get_by_role("group", name="S3 endpoint")).to_contain_text(endpoint.s3_url)


async def test_it_says_when_s3_is_off(open_page, expect):
    await expect((await open_page("/ui/keys")).get_by_text("S3 is off")).to_be_visible()


async def test_the_suggestion_of_an_empty_bucket_works(page, endpoint, tmp_path):
    await page.goto("/ui/files/empty/")
    (tmp_path / "photo.jpg").write_text("a lake")
    variables = {"PATH": os.environ["PATH"], "DYNAFS_TOKEN": endpoint.token({}), "DYNAFS_CA": endpoint.ca}
    suggested = await page.locator(".empty .command code").inner_text()
    await (await asyncio.create_subprocess_shell(suggested, cwd=tmp_path, env=variables)).wait()
    assert await (await page.request.get("/v1/files/empty/photo.jpg")).text() == "a lake"


async def test_a_link_has_the_advertised_address(page, expect, store):
    await store(page, "shared/a.txt", "a")
    await page.goto("/ui/files/shared/")
    await page.get_by_role("row", name="a.txt").click()
    await page.get_by_role("button", name="Share").click()
    await page.get_by_role("button", name="Make a link").click()
    await expect(page.get_by_role("dialog").locator("code")).to_contain_text(
        f"https://{ADVERTISED}/v1/files/shared/a.txt?"
    )


async def test_copying_works_where_a_browser_withholds_the_clipboard(page, expect, endpoint):
    """As it does on plain HTTP beyond loopback."""
    await page.add_init_script("delete Navigator.prototype.clipboard")
    await page.clock.pause_at(datetime.now(UTC) + timedelta(hours=1))  # the note lasts only a moment
    await page.goto("/ui/files/")
    await page.get_by_role("button", name="Copy S3 endpoint").click()
    await expect(page.get_by_text("Copied")).to_be_visible()
    await page.get_by_role("searchbox").press("Control+v")
    await expect(page.get_by_role("searchbox")).to_have_value(endpoint.s3_url)
