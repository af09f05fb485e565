"""Files in the console: buckets, uploads, previews, deletes, links, the keyboard."""

import re
import struct
import zlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]
Store = Callable[..., Awaitable[None]]


def _png(color: bytes, side: int = 8) -> bytes:
    """Return a square picture of one colour. color: red, green, blue."""

    def part(kind: bytes, data: bytes) -> bytes:
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    rows = (b"\0" + color * side) * side
    header = struct.pack(">IIBBBBB", side, side, 8, 2, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + part(b"IHDR", header) + part(b"IDAT", zlib.compress(rows)) + part(b"IEND", b"")


async def test_new_bucket_takes_a_dropped_folder(open_page: OpenPage, expect: Any, tree: Path) -> None:
    """Folders that are dropped arrive with all that is in them."""
    from tests.support.browser import drop_files  # noqa: PLC0415

    page = await open_page("/")
    await page.get_by_role("button", name="New bucket").click()
    await page.get_by_label("Name").fill("dropped")
    await page.get_by_role("button", name="Make bucket").click()
    await expect(page.get_by_text("Drop files or folders here")).to_be_visible()
    await drop_files(page, tree)
    await page.get_by_role("row", name="holiday").dblclick()
    await expect(page.get_by_role("row", name="notes.md")).to_be_visible()
    await page.get_by_role("row", name="day one").dblclick()
    await expect(page.get_by_role("row", name="plan.txt")).to_contain_text("9 B")
    await page.go_back()
    await expect(page.get_by_role("row")).to_have_count(2)
    await expect(page.get_by_text("Uploading")).to_have_count(0)  # else the page asks before it is left
    await page.reload()
    await expect(page.get_by_role("row", name="notes.md")).to_be_visible()


async def test_upload_by_button_shows_how_far_it_is(open_page: OpenPage, expect: Any, tmp_path: Path) -> None:
    """The line at the bottom tells what is under way; the list keeps what was stored."""
    large = tmp_path / "film.bin"
    large.write_bytes(bytes(1_000_000))
    page = await open_page("/ui/files/uploads/", expected=("status of 404",))
    network = await page.context.new_cdp_session(page)
    slow = {"offline": False, "latency": 0, "downloadThroughput": -1, "uploadThroughput": 20_000}
    await network.send("Network.emulateNetworkConditions", slow)
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(large)
    tray = page.get_by_role("complementary", name="Transfers under way")
    await expect(tray).to_contain_text("Uploading 1 file")
    await expect(tray.get_by_role("progressbar")).to_have_attribute("value", re.compile("^[1-9]"))
    await expect(tray).to_contain_text("left")
    await tray.get_by_role("link").click()
    await page.get_by_role("button", name="Cancel film.bin").click()
    await expect(page.get_by_role("listitem")).to_contain_text("Cancelled")
    await network.send("Network.emulateNetworkConditions", {**slow, "uploadThroughput": -1})
    await page.get_by_role("button", name="Try film.bin again").click()
    await expect(page.get_by_role("listitem")).to_contain_text("Stored, 977 KiB")


async def test_previews_show_text_markdown_and_pictures(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The panel of a file shows its contents, its facts and its copies."""
    page = await open_page("/")
    await store(page, "shown/hello.py?w=3", "print('hello')\n", "text/x-python")
    await store(
        page,
        "shown/notes.md",
        "# The lake\n\nCold, <b>clear</b> and *deep*.\n\n    swim\n\n    rest\n",
        "text/markdown",
    )
    await store(page, "shown/red.png", _png(b"\xff\0\0"), "image/png")
    await store(page, "shown/torn.png", "no picture", "image/png")
    await store(page, "shown/typed.ts", "let a = 1", "video/mp2t")
    await page.goto("/ui/files/shown/")
    panel = page.get_by_role("complementary", name="Details")
    await page.get_by_role("row", name="hello.py").click()
    await expect(panel.locator("pre")).to_have_text("print('hello')\n")
    await expect(panel.locator(".holders li")).to_have_count(3)
    await expect(panel.locator(".copies")).to_contain_text("All replicas are complete.")
    await page.get_by_role("row", name="notes.md").click()
    await expect(panel.get_by_role("heading", name="The lake")).to_be_visible()
    await expect(panel.locator("article p")).to_have_text("Cold, <b>clear</b> and deep.")
    await expect(panel.locator("article pre")).to_have_text("swim\n\nrest")
    await page.get_by_role("row", name="red.png").click()
    await expect(panel.get_by_role("img", name="Preview of red.png")).to_have_js_property("naturalWidth", 8)
    await page.get_by_role("row", name="torn.png").click()
    await expect(panel.get_by_role("heading", name="torn.png")).to_be_visible()
    await expect(panel.locator(".preview")).to_be_hidden()
    await page.get_by_role("row", name="typed.ts").click()
    await expect(panel.locator("pre")).to_have_text("let a = 1")


async def test_type_and_metadata_are_edited(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The contents stay; names that headers cannot have are refused by the form."""
    page = await open_page("/")
    await store(page, "edited/lake.txt", "clear water")
    await page.goto("/ui/files/edited/")
    await page.get_by_role("row", name="lake.txt").click()
    panel = page.get_by_role("complementary", name="Details")
    await panel.get_by_role("button", name="Edit type and metadata").click()
    dialog = page.get_by_role("dialog")
    await dialog.get_by_label("Type").fill("text/markdown")
    await dialog.get_by_role("button", name="Add an entry").click()
    await dialog.get_by_label("Name").fill("the author")
    await dialog.get_by_label("Value").fill("Ada")
    await dialog.get_by_role("button", name="Save").click()
    await expect(dialog.get_by_label("Name")).to_have_js_property("validity.patternMismatch", True)
    await dialog.get_by_label("Name").fill("author")
    await dialog.get_by_role("button", name="Save").click()
    await expect(panel.locator("dl")).to_contain_text("text/markdown")
    await expect(panel.locator("dl")).to_contain_text("authorAda")
    assert await (await page.request.get("/v1/files/edited/lake.txt")).text() == "clear water"


async def test_shared_link_needs_no_key(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A link from the dialog gives the file to a browser that never logged in; the plain address does not."""
    page = await open_page("/")
    await store(page, "shares/lake.txt", "clear water")
    await page.goto("/ui/files/shares/")
    await page.get_by_role("row", name="lake.txt").click()
    await page.get_by_role("button", name="Share").click()
    await page.get_by_label("The link works for").select_option("a day")
    await page.get_by_role("button", name="Make a link").click()
    link = await page.get_by_role("dialog").locator("code").inner_text()
    stranger = await open_page("/", is_logged_in=False)
    assert await (await stranger.request.get(link)).text() == "clear water"
    assert (await stranger.request.get(link.partition("?")[0])).status == 401


async def test_keyboard_is_enough(open_page: OpenPage, expect: Any, store: Store) -> None:
    """Make a folder, move, select, filter, open and delete without a mouse."""
    page = await open_page("/")
    for name in ("a.txt", "b.txt", "c.txt"):
        await store(page, f"keyed/{name}", name)
    await page.goto("/ui/files/keyed/")
    await expect(page.get_by_role("row")).to_have_count(3)
    await page.keyboard.press("n")
    await page.keyboard.type("letters")
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("link", name="letters")).to_have_attribute("aria-current", "page")
    await page.go_back()
    await expect(page.get_by_role("row")).to_have_count(4)
    await page.keyboard.press("Home")
    await page.keyboard.press("Enter")
    await expect(page.get_by_text("Drop files or folders here")).to_be_visible()
    await page.go_back()
    await expect(page.get_by_role("row")).to_have_count(4)
    await page.keyboard.press("End")
    await page.keyboard.press("Shift+ArrowUp")
    await expect(page.get_by_role("row", selected=True)).to_have_count(2)
    await page.keyboard.press("Delete")
    await expect(page.get_by_text("2 entries deleted")).to_be_visible()
    await expect(page.get_by_role("row")).to_have_count(2)
    await page.keyboard.press("/")
    await page.keyboard.type("a")
    await expect(page.get_by_role("row")).to_have_count(1)


async def test_bucket_is_made_and_deleted(open_page: OpenPage, expect: Any, store: Store) -> None:
    """An address without a bucket offers to make it. Only an empty bucket can be deleted."""
    page = await open_page("/ui/files/short-lived/", expected=("status of 404", "status of 409"))
    await expect(page.get_by_role("heading", name="There is no bucket “short-lived”")).to_be_visible()
    await page.get_by_role("button", name="Make this bucket").click()
    await page.get_by_role("button", name="Make bucket").click()
    await expect(page.get_by_text("Drop files or folders here")).to_be_visible()
    await store(page, "short-lived/a.txt", "here")
    await page.get_by_role("link", name="Bucket settings").click()
    await page.get_by_role("button", name="Delete bucket…").click()
    dialog = page.get_by_role("dialog")
    await dialog.get_by_role("button", name="Delete bucket", exact=True).click()
    await expect(dialog.get_by_role("alert")).to_contain_text("still has objects, such as “a.txt”")
    headers = {"X-Dynafs-Console": "1"}
    assert (await page.request.delete("/v1/files/short-lived/a.txt", headers=headers)).status == 204
    await dialog.get_by_role("button", name="Delete bucket", exact=True).click()
    await expect(page.get_by_role("heading", name="Objects", exact=True)).to_be_visible()
    await expect(page.get_by_role("link", name="short-lived")).to_have_count(0)


async def test_buckets_show_what_they_hold_and_may_hold(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The number and size of the files, the limits of a quota, and what everyone may do."""
    page = await open_page("/ui/files/")
    # All owners have the file, so each of them counts it.
    await store(page, "limited/a.txt?w=3", "x" * 2048)
    limits, headers = {"files_max": 5000, "size_bytes_max": 3 << 30}, {"X-Dynafs-Console": "1"}
    answer = await page.request.put("/v1/buckets/limited/quota", data=limits, headers=headers)
    assert answer.status == 200
    grant = {"bucket": "limited", "rights": ["read"]}
    assert (await page.request.post("/v1/keys/anonymous/allow", data=grant, headers=headers)).status == 200
    await page.reload()
    link = page.get_by_role("link", name="limited")
    await expect(link).to_contain_text("1 of 5,000 objects · 2.0 KiB of 3.0 GiB")
    await expect(link.locator(".tag")).to_have_text("Public: everyone can read")


async def test_actions_of_a_folder_fit_on_a_phone(open_page: OpenPage, expect: Any, store: Store) -> None:
    page = await open_page("/", viewport={"width": 360, "height": 640})
    await store(page, "narrow/a.txt", "a")
    await page.goto("/ui/files/narrow/")
    for role, name in (("button", "Access"), ("button", "Share"), ("link", "Bucket settings")):
        await expect(page.get_by_role(role, name=name)).to_be_in_viewport(ratio=1)


async def test_files_can_be_deleted_on_a_phone(open_page: OpenPage, expect: Any, store: Store) -> None:
    """Where the panel of a file covers the list, too."""
    page = await open_page("/", viewport={"width": 360, "height": 640})
    for name in ("a.txt", "b.txt"):
        await store(page, f"pocket/{name}", name)
    await page.goto("/ui/files/pocket/")
    await page.get_by_role("row", name="a.txt").click()
    await expect(page.get_by_role("heading", name="a.txt")).to_be_visible()
    await page.get_by_role("button", name="Delete", exact=True).click()
    await expect(page.get_by_role("row")).to_have_count(1)
