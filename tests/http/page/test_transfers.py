"""Uploads that a node cannot take at once."""

import json
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]


async def _upload(page: Any, path: Path) -> None:
    path.write_text(path.name)
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(path)


async def test_upload_waits_for_its_turn(open_page: OpenPage, expect: Any, tmp_path: Path) -> None:
    """A node that limits the rate of a client does not make its uploads fail."""
    page = await open_page("/ui/files/patient/", expected=("status of 404", "status of 429"))
    error = {"code": "rate_limited", "message": "too many requests", "retryable": True, "retry_after_s": 1}
    refusal = {"status": 429, "content_type": "application/json", "body": json.dumps({"error": error})}
    await page.route("**/v1/files/patient/a.txt", lambda route: route.fulfill(**refusal), times=1)
    await _upload(page, tmp_path / "a.txt")
    await expect(page.get_by_role("row", name="a.txt")).to_be_visible()


async def test_type_comes_from_the_name_if_the_browser_knows_none(
    open_page: OpenPage, expect: Any, tmp_path: Path
) -> None:
    """What the console shows of a file depends on it."""
    page = await open_page("/ui/files/typed/", expected=("status of 404",))
    for name, content_type in (("a.nc", "application/x-netcdf"), ("a.png", "image/png")):
        await _upload(page, tmp_path / name)
        await expect(page.get_by_role("row", name=name)).to_be_visible()
        assert (await page.request.head(f"/v1/files/typed/{name}")).headers["content-type"] == content_type


async def test_cancelled_upload_can_begin_again_at_once(open_page: OpenPage, expect: Any, tmp_path: Path) -> None:
    """The attempt that was given up says nothing about the next one."""
    page = await open_page("/ui/transfers", expected=("net::ERR_FAILED", "status of 404"))
    await page.clock.install()
    await page.goto("/ui/files/resumed/")
    await page.route("**/v1/files/resumed/a.txt", lambda route: route.abort())
    async with page.expect_event("requestfailed"):
        await _upload(page, tmp_path / "a.txt")
    await page.get_by_role("link", name="Transfers").first.click()
    await page.get_by_role("button", name="Cancel a.txt").click()
    await page.unroute_all(behavior="wait")
    await page.get_by_role("button", name="Try a.txt again").click()
    await expect(page.get_by_role("listitem").filter(has_text="a.txt")).to_contain_text("Stored")
    # By then the first attempt would have sent the file again.
    await page.clock.run_for(10_000)
    await expect(page.get_by_role("listitem").filter(has_text="a.txt")).to_contain_text("Stored")


async def test_small_files_say_little_about_a_large_one(open_page: OpenPage, expect: Any, tmp_path: Path) -> None:
    """They take time for each file, not for their bytes: the time left is not that of a slow line."""
    page = await open_page("/ui/files/mixed/", expected=("status of 404",))
    await page.route("**/v1/files/mixed/large.bin", lambda _: None)
    files = [tmp_path / f"{number}.txt" for number in range(30)]
    for file in files:
        file.write_text("x")
    (tmp_path / "large.bin").write_bytes(bytes(15 << 20))
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files([*files, tmp_path / "large.bin"])
    summary = page.get_by_text("Uploading 1 file")
    await expect(summary).to_contain_text("left")
    assert " h " not in await summary.inner_text()
