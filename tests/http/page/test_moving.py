"""Files that go to another place: names that are taken, dragging, archives, and versions that exclude each other."""

import io
import zipfile
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")

OpenPage = Callable[..., Awaitable[Any]]
Store = Callable[..., Awaitable[None]]


async def _upload(page: Any, *paths: Path) -> None:
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(paths)


async def _rename(page: Any, name: str, new_name: str) -> None:
    await page.get_by_role("row", name=name).click()
    await page.keyboard.press("F2")
    await page.get_by_role("dialog").get_by_role("textbox").fill(new_name)
    await page.get_by_role("dialog").get_by_role("button", name="Move").click()


async def test_taken_names_are_asked_for_once(open_page: OpenPage, expect: Any, store: Store, tmp_path: Path) -> None:
    """One answer holds for all files; those with a free name go on in any case."""
    page = await open_page("/")
    files = [tmp_path / name for name in ("a.txt", "b.txt", "c.txt")]
    for file in files:
        file.write_text("new")
    for name in ("a.txt", "b.txt"):
        await store(page, f"taken/{name}", "old")
    await page.goto("/ui/files/taken/")
    await _upload(page, *files)
    dialog = page.get_by_role("dialog", name="2 objects of 3 exist already")
    await dialog.get_by_label("Keep both").check()
    await dialog.get_by_role("button", name="Upload").click()
    await expect(page.get_by_role("row")).to_have_count(5)
    assert await (await page.request.get("/v1/files/taken/a.txt")).text() == "old"
    assert await (await page.request.get("/v1/files/taken/a (2).txt")).text() == "new"
    await _upload(page, files[0])
    await page.get_by_label("Replace them").check()
    await page.get_by_role("dialog").get_by_role("button", name="Upload").click()
    await expect(page.get_by_role("row", name="a.txt")).to_contain_text("3 B")
    await page.get_by_role("row", name="a.txt").click()
    await expect(page.locator(".preview pre")).to_have_text("new")


async def test_rows_are_dragged_to_folders(open_page: OpenPage, expect: Any, store: Store) -> None:
    """Onto a folder in the list, and onto one above."""
    page = await open_page("/")
    await store(page, "dragged/a.txt", "a")
    await store(page, "dragged/below/b.txt", "b")
    await page.goto("/ui/files/dragged/")
    await page.get_by_role("row", name="a.txt").drag_to(page.get_by_role("row", name="below"))
    await expect(page.get_by_role("row")).to_have_count(1)
    await page.get_by_role("row", name="below").dblclick()
    await expect(page.get_by_role("row")).to_have_count(2)
    above = page.get_by_role("navigation", name="Folders above")
    await page.get_by_role("row", name="b.txt").drag_to(above.get_by_role("link", name="dragged"))
    await expect(page.get_by_role("row")).to_have_count(1)
    assert await (await page.request.get("/v1/files/dragged/b.txt")).text() == "b"


async def test_renaming_loses_no_file(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A name that is taken is asked for, and a folder does not move into itself."""
    page = await open_page("/")
    for name in ("a.txt", "b.txt", "sub/c.txt"):
        await store(page, f"renamed/{name}", name)
    await page.goto("/ui/files/renamed/")
    dialog = page.get_by_role("dialog")
    await _rename(page, "a.txt", "b.txt")
    await dialog.get_by_label("Keep both").check()
    await dialog.get_by_role("button", name="Move").click()
    await expect(page.get_by_role("row", name="b (2).txt")).to_be_visible()
    assert await (await page.request.get("/v1/files/renamed/b.txt")).text() == "b.txt"
    await _rename(page, "sub", "sub/below")
    await expect(dialog.get_by_role("alert")).to_contain_text("into itself")
    await dialog.get_by_role("textbox").fill("other")
    await dialog.get_by_role("button", name="Move").click()
    await page.get_by_role("row", name="other").dblclick()
    await expect(page.get_by_role("row", name="c.txt")).to_be_visible()


async def test_half_a_move_is_shown(open_page: OpenPage, expect: Any, store: Store) -> None:
    """When a file cannot move, those before it stay where they are now, and the list says so."""
    page = await open_page("/", expected=("status of 409",))
    for name in ("old/a.txt", "old/b.txt"):
        await store(page, f"halved/{name}", name)
    error = {"code": "file_changed", "message": "the file was written while it was moved", "retryable": False}

    async def refuse_one(route: Any) -> None:
        if route.request.post_data_json["from_path"] == "old/b.txt":
            await route.fulfill(status=409, json={"error": error})
        else:
            await route.continue_()

    await page.route("**/v1/copies", refuse_one)
    await page.goto("/ui/files/halved/")
    await _rename(page, "old", "new")
    await expect(page.get_by_text("written while it was moved")).to_be_visible()
    await expect(page.get_by_role("row", name="new")).to_be_visible()
    await expect(page.get_by_role("row", name="old")).to_be_visible()


async def test_move_goes_on_after_a_lost_response(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A node may stop in the middle of a large folder; a file that has moved already is no failure then."""
    page = await open_page("/", expected=("ERR_FAILED",))
    for name in ("old/a.txt", "old/b.txt"):
        await store(page, f"carried/{name}", name)
    responses = iter(["lost"])

    async def lose_one(route: Any) -> None:
        response = await route.fetch()
        await (route.abort() if next(responses, "") else route.fulfill(response=response))

    await page.route("**/v1/copies", lose_one)
    await page.goto("/ui/files/carried/")
    await _rename(page, "old", "new")
    await expect(page.get_by_role("row", name="new")).to_be_visible()
    await expect(page.get_by_role("row")).to_have_count(1)
    await expect(page.locator(".note.failure")).to_have_count(0)
    for name in "ab":
        assert await (await page.request.get(f"/v1/files/carried/new/{name}.txt")).text() == f"old/{name}.txt"
    # The second attempt may be under way, and its handler would fail when the page is closed.
    await page.unroute_all(behavior="wait")


async def test_move_replaces_only_what_was_asked_about(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The new name is free when the page looks, and taken when the move arrives."""
    page = await open_page("/", expected=("status of 412",))
    await store(page, "overtaken/a.txt", "mine")

    async def store_first(route: Any) -> None:
        await store(page, "overtaken/b.txt", "theirs")
        await route.continue_()

    await page.route("**/v1/copies", store_first, times=1)
    await page.goto("/ui/files/overtaken/")
    await _rename(page, "a.txt", "b.txt")
    await expect(page.get_by_text("b.txt was stored meanwhile")).to_be_visible()
    for name, text in (("a.txt", "mine"), ("b.txt", "theirs")):
        assert await (await page.request.get(f"/v1/files/overtaken/{name}")).text() == text
    await page.get_by_role("button", name="Continue").click()
    await page.get_by_label("Replace them").check()
    await page.get_by_role("dialog").get_by_role("button", name="Move").click()
    await expect(page.get_by_role("row", name="a.txt")).to_have_count(0)
    assert await (await page.request.get("/v1/files/overtaken/b.txt")).text() == "mine"


@pytest.mark.parametrize("is_taken", [False, True])
async def test_upload_replaces_only_what_was_asked_about(open_page, expect, store, tmp_path, is_taken):
    page = await open_page("/healthz", expected=("status of 412",))
    bucket = "outrun-taken" if is_taken else "outrun-free"
    await store(page, f"{bucket}/{'a' if is_taken else 'b'}.txt", "old")
    (tmp_path / "a.txt").write_text("mine")

    async def store_first(route):
        await store(page, f"{bucket}/a.txt", "theirs")
        await route.continue_()

    await page.route(f"**/v1/files/{bucket}/a.txt", store_first, times=1)
    await page.goto(f"/ui/files/{bucket}/")
    async with page.expect_response(lambda response: response.request.method == "PUT"):
        await _upload(page, tmp_path / "a.txt")
        if is_taken:
            await page.get_by_label("Replace them").check()
            await page.get_by_role("dialog").get_by_role("button", name="Upload").click()
    assert await (await page.request.get(f"/v1/files/{bucket}/a.txt")).text() == "theirs"
    await expect(page.get_by_role("dialog", name="Replace 1 object?")).to_be_visible()


async def test_file_moves_in_a_bucket_without_conditions(open_page: OpenPage, expect: Any, store: Store) -> None:
    page = await open_page("/", expected=("status of 501",))
    policy = {"consistency": "available"}
    await page.request.put("/v1/buckets/unconditional", data=policy, headers={"X-Dynafs-Console": "1"})
    await store(page, "unconditional/a.txt", "a")
    await page.goto("/ui/files/unconditional/")
    await _rename(page, "a.txt", "b.txt")
    await expect(page.get_by_role("row", name="b.txt")).to_be_visible()
    await expect(page.get_by_role("row", name="a.txt")).to_have_count(0)


async def test_leaving_asks_while_files_move(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The page moves them one by one, and would leave half a folder behind."""
    page = await open_page("/", expected=("dialog",))
    await store(page, "hasty/a.txt", "a")
    await page.route("**/v1/copies", lambda _: None)
    await page.goto("/ui/files/hasty/")
    async with page.expect_request("**/v1/copies"):
        await _rename(page, "a.txt", "b.txt")
    async with page.expect_event("dialog") as dialog:
        await page.close(run_before_unload=True)
    assert (await dialog.value).type == "beforeunload"
    await (await dialog.value).dismiss()


async def test_several_files_come_as_an_archive(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The archive has what was selected, with its folders."""
    page = await open_page("/")
    for path in ("a.txt", "b.txt", "sub/c.txt"):
        await store(page, f"zipped/trip/{path}", path)
    await page.goto("/ui/files/zipped/trip/")
    await page.get_by_role("row", name="b.txt").click()
    await page.get_by_role("row", name="sub").click(modifiers=["Control"])
    async with page.expect_download() as download:
        await page.get_by_role("link", name="Download").click()
    found = await download.value
    assert found.suggested_filename == "trip.zip"
    archive = zipfile.ZipFile(io.BytesIO(Path(await found.path()).read_bytes()))
    assert {name: archive.read(name) for name in archive.namelist()} == {"b.txt": b"b.txt", "sub/c.txt": b"sub/c.txt"}


async def test_an_archive_that_cannot_be_says_why(open_page: OpenPage, expect: Any, store: Store) -> None:
    """The names of its files are in its address, which has an end."""
    page = await open_page("/")
    for number in range(10):
        await store(page, f"wordy/{number}{'x' * 1000}", "")
    await page.goto("/ui/files/wordy/")
    await page.get_by_role("row").nth(1).click()
    await page.keyboard.press("Shift+End")
    await page.get_by_role("button", name="Download").click()
    await expect(page.get_by_text("too many names for one archive")).to_be_visible()
    await page.get_by_role("grid").press("Control+a")
    await expect(page.get_by_role("link", name="Download")).to_be_visible()


async def test_one_of_several_versions_is_kept(open_page: OpenPage, expect: Any, store: Store) -> None:
    """A file that was changed in two places at once shows both until one is chosen."""
    page = await open_page("/", expected=("status of 300",))
    policy = {"consistency": "available", "conflict": "keep-both"}
    await page.request.put("/v1/buckets/both", data=policy, headers={"X-Dynafs-Console": "1"})
    fields = {"X-Dynafs-Console": "1", "X-Meta-Author": "Zoë".encode().decode("latin-1"), "Cache-Control": "max-age=60"}
    assert (await page.request.put("/v1/files/both/plan.txt", data="first", headers=fields)).status == 201
    await store(page, "both/plan.txt", "the second")
    await page.goto("/ui/files/both/")
    await page.get_by_role("row", name="plan.txt").click()
    versions = page.locator(".versions li")
    await expect(versions).to_have_count(2)
    await versions.filter(has_text="5 B").get_by_role("button", name="Keep this one").click()
    await expect(page.get_by_text("The other versions are replaced")).to_be_visible()
    await expect(page.get_by_role("row", name="plan.txt")).to_contain_text("5 B")
    kept = await page.request.get("/v1/files/both/plan.txt")
    assert await kept.text() == "first"
    assert kept.headers["cache-control"] == "max-age=60"
    page_of_files = await (await page.request.get("/v1/files/both")).json()
    assert page_of_files["files"][0]["metadata"] == {"author": "Zoë"}


async def test_question_mark_shows_the_keys(open_page: OpenPage, expect: Any) -> None:
    """In every view, and Escape closes them."""
    page = await open_page("/ui/transfers")
    await expect(page.get_by_role("heading", name="Transfers", level=1)).to_be_visible()
    await page.keyboard.press("?")
    await expect(page.get_by_role("dialog", name="Keyboard")).to_be_visible()
    await page.keyboard.press("Escape")
    await expect(page.get_by_role("dialog")).to_have_count(0)


async def test_every_kept_version_has_a_name(open_page: OpenPage, expect: Any, store: Store, tmp_path: Path) -> None:
    """A name that an earlier one got is taken, too."""
    page, file = await open_page("/"), tmp_path / "a.txt"
    await store(page, "thrice/a.txt", "first")
    await page.goto("/ui/files/thrice/")
    for count, text in enumerate(("second", "third"), 2):
        file.write_text(text)
        await _upload(page, file)
        await page.get_by_label("Keep both").check()
        await page.get_by_role("dialog").get_by_role("button", name="Upload").click()
        await expect(page.get_by_role("row")).to_have_count(count)
    for name, text in (("a.txt", "first"), ("a (2).txt", "second"), ("a (3).txt", "third")):
        assert await (await page.request.get(f"/v1/files/thrice/{name}")).text() == text
