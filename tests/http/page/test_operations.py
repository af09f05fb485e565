"""Operations on many objects: their progress, the guard against conflicting actions, and what is left of them."""

import asyncio
import zipfile
from datetime import UTC, datetime, timedelta
from itertools import batched
from urllib.parse import quote

import pytest

from tests.support.console import api, make_versioned, press, serious_findings
from tests.support.history import moment
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="session")

PHONE = {"viewport": {"width": 360, "height": 720}, "has_touch": True, "is_mobile": True}
SMALL_BUTTONS = """() => [...document.querySelectorAll("button, .button, .grid-row")]
    .filter((one) => one.checkVisibility() && Math.min(one.offsetWidth, one.offsetHeight) < 44)
    .map((one) => one.outerHTML)"""


async def etags(page, bucket):
    found, cursor = {}, ""
    while cursor is not None:
        listed = await api(page, "GET", f"files/{bucket}{cursor and f'?cursor={quote(cursor)}'}")
        found |= {one["path"]: one["etag"] for one in listed["files"]}
        cursor = listed["cursor"]
    return found


async def store_many(page, bucket, paths):
    """Store objects that contain their paths."""

    async def post(some):
        part = '--b\r\nContent-Disposition: form-data; name="file"; filename="{0}"\r\n\r\n{0}\r\n'
        body = "".join(map(part.format, some)) + "--b--\r\n"
        headers = {"X-Dynafs-Console": "1", "Content-Type": "multipart/form-data; boundary=b"}
        response = await page.request.post(f"/v1/files/{bucket}/", data=body, headers=headers, timeout=0)
        assert response.ok, await response.text()

    await asyncio.gather(*map(post, batched(paths, 50, strict=False)))


async def rename(page, name, path):
    await page.get_by_role("row", name=name).click()
    await page.keyboard.press("F2")
    await page.get_by_role("dialog").get_by_role("textbox").fill(path)
    await press(page, "Move")


async def upload(page, path):
    async with page.expect_file_chooser() as chooser:
        await press(page, "Upload")
    await (await chooser.value).set_files(path)


async def test_interrupted_rename_of_1500_files_loses_none_and_is_continued(open_page, expect, store):
    page = await open_page("/healthz", is_orderly=False, expected=("dialog",))
    await store_many(page, "renaming", [f"old/{number:04}" for number in range(1500)])
    await store(page, "renaming/older", "beside the folder")
    before = await etags(page, "renaming")
    held = []

    async def hold(route):
        held.append(route)

    async def is_stuck():
        return len(held) == 8

    await page.goto("/ui/files/renaming/")
    await rename(page, "old Calculate", "new")
    await expect(page.get_by_role("dialog")).to_contain_text("of 1,500 objects")
    await page.route("**/v1/copies", hold)
    await until(is_stuck, 60)
    await press(page, "Close")
    await page.get_by_role("link", name="Transfers").click()
    await page.go_back()
    other = await page.context.new_page()
    await other.goto("/ui/files/renaming/")

    async def delete(tab, name, answer):
        await tab.get_by_role("row", name=name).click()
        await tab.keyboard.press("Delete")
        await expect(tab.get_by_text(answer)).to_be_visible()

    for tab, name in ((page, "old Calculate"), (other, "new")):
        await delete(tab, name, "Moving “old” to renaming/new/ is still under way here")
    await delete(other, "older", "“older” deleted")
    del before["older"]
    await other.close()

    page.on("dialog", lambda question: question.accept())
    async with page.expect_event("dialog"):
        await page.reload()
    await page.unroute_all(behavior="ignoreErrors")
    await delete(page, "old Calculate", "is not finished here")
    halfway = await etags(page, "renaming")
    left = [path for path in halfway if path.startswith("old/")]
    assert 20 < len(left) < 1500
    assert {path.replace("new/", "old/"): etag for path, etag in halfway.items()} == before

    await page.get_by_role("link", name="Transfers").click()
    await press(page, "Show what is left")
    await page.get_by_text(f"{len(left):,} objects left").click()
    await expect(page.get_by_role("dialog").get_by_role("listitem").first).to_have_text(left[0])
    # Continuing asks the node what is left. Another client leaves it 20 objects, since all would take minutes.
    for some in batched(left[20:], 500, strict=False):
        await api(page, "POST", "deletes/renaming", {"files": [{"path": path} for path in some]})
    before = {path: etag for path, etag in before.items() if path not in left[20:]}
    await press(page, "Continue")
    await expect(page.get_by_text("20 objects moved")).to_be_visible()
    assert await etags(page, "renaming") == {path.replace("old/", "new/"): etag for path, etag in before.items()}
    await expect(page.get_by_role("button", name="Show what is left")).to_have_count(0)


async def test_rename_passes_a_recent_delete_and_a_quota_and_asks_before_merging(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "merged")
    await store_many(page, "merged", ["old/a", "old/b", "old/c", "new/d"])
    await api(page, "PUT", "buckets/merged/quota", {"files_max": 4})
    await page.goto("/ui/files/merged/old/")
    await page.get_by_role("row").first.click()
    await page.keyboard.press("Delete")
    await expect(page.get_by_text("“a” deleted")).to_be_visible()
    await page.get_by_role("link", name="merged").click()
    await rename(page, "old", "new")
    await expect(page.get_by_role("dialog", name="Merge the folders?")).to_be_visible()
    assert list(await etags(page, "merged")) == ["new/d", "old/b", "old/c"]
    await press(page, "Merge")
    await expect(page.get_by_text("2 objects moved")).to_be_visible()
    await expect(page.get_by_role("row")).to_have_count(1)
    await press(page, "Undo")
    await expect(page.get_by_role("row", name="old")).to_be_visible()
    assert list(await etags(page, "merged")) == ["new/b", "new/c", "new/d", "old/a"]


async def test_copy_that_meets_a_quota_lists_what_is_left_and_copies_only_that(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 403",))
    await store(page, "cramped/in/a", "a")
    await store(page, "cramped/in/b", "b" * 100)
    await api(page, "PUT", "buckets/cramped/quota", {"size_bytes_max": 150})
    await page.goto("/ui/files/cramped/")
    await page.get_by_role("row").click()
    await press(page, "Copy", "Copy")
    await expect(page.get_by_role("dialog", name="Not finished")).to_contain_text("1 object leftin/b: ")
    assert await serious_findings(page) == []
    await api(page, "PUT", "buckets/cramped/quota", {})
    await press(page, "Continue")
    await expect(page.locator(".note")).to_have_text("1 object copied")
    assert list(await etags(page, "cramped")) == ["in (2)/a", "in (2)/b", "in/a", "in/b"]


async def test_continued_delete_spares_what_was_written_since_it_began(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 403",))
    await store(page, "lingering/logs/early", "x")
    error = {"code": "forbidden", "message": "not now", "retryable": False}
    await page.route("**/v1/deletes/*", lambda route: route.fulfill(status=403, json={"error": error}), times=1)
    await page.goto("/ui/files/lingering/")
    await page.get_by_role("row").click()
    await page.keyboard.press("Delete")
    await expect(page.get_by_role("dialog", name="Not finished")).to_contain_text("Not now.1 object leftlogs/early")
    await asyncio.sleep(1)  # a delete begins at a whole second
    await store(page, "lingering/logs/late", "x")
    await page.reload()
    await press(page, "Show what is left", "Continue")
    await expect(page.get_by_text("logs/late: It was written meanwhile")).to_be_visible()
    assert list(await etags(page, "lingering")) == ["logs/late"]


@pytest.mark.parametrize(
    ("action", "path", "before", "after"),
    [
        ("Copy", "a/a/copy", [], ["a/a/a/x", "a/a/copy/a/x", "a/a/copy/y", "a/a/y"]),
        ("Rename", "a", [], ["a/a/x", "a/y"]),
        ("Copy", "b", ["b/a/x"], ["a/a/a/x", "a/a/y", "b/a/x", "b/a/x (2)", "b/y"]),
    ],
    ids=["into-itself", "onto-its-parent", "keeping-both"],
)
async def test_continuing_sends_no_object_twice(open_page, expect, request, action, path, before, after):
    page, bucket = await open_page("/healthz", expected=("status of 403",)), request.node.callspec.id
    await store_many(page, bucket, ["a/a/a/x", "a/a/y", *before])
    error = {"code": "forbidden", "message": "not now", "retryable": False}

    async def refuse_one(route):
        is_refused = route.request.post_data_json["from_path"] == "a/a/y"
        await (route.fulfill(status=403, json={"error": error}) if is_refused else route.fallback())

    await page.route("**/v1/copies", refuse_one)
    await page.goto(f"/ui/files/{bucket}/a/")
    await page.get_by_role("row").click()
    await press(page, action)
    await page.get_by_role("dialog").get_by_role("textbox").last.fill(path)
    await page.keyboard.press("Enter")
    if action == "Rename":
        await press(page, "Merge")
    if before:
        await press(page.get_by_role("dialog", name="exists already"), "Copy")
    await expect(page.get_by_role("dialog", name="Not finished")).to_contain_text("1 object lefta/a/y")
    await page.unroute("**/v1/copies", refuse_one)
    await page.reload()
    await press(page, "Show what is left", "Continue")
    await expect(page.locator(".note")).to_contain_text("1 object")
    assert list(await etags(page, bucket)) == after


async def test_continued_restore_spares_what_was_written_since_it_began(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 403",))
    await make_versioned(page, "resumed")
    await store_many(page, "resumed", ["a", "b"])
    then = await moment()
    for path in "ab":
        await store(page, f"resumed/{path}", "spoilt")
    error = {"code": "forbidden", "message": "not now", "retryable": False}

    async def refuse(route):
        is_preview = route.request.post_data_json["dry_run"]
        await (route.fallback() if is_preview else route.fulfill(status=403, json={"error": error}))

    await page.route("**/v1/restores/*", refuse)
    await page.goto(f"/ui/files/resumed/?at={quote(then)}")
    await press(page, "Restore folder…", "Preview", "Restore")
    await expect(page.get_by_role("dialog", name="Not finished")).to_contain_text("2 objects left")
    await page.unroute("**/v1/restores/*", refuse)
    for path in "bc":
        await store(page, f"resumed/{path}", "later")
    await press(page, "Continue")
    await expect(page.get_by_role("dialog", name="Partly restored")).to_contain_text("2 objects left alone")
    assert [await api(page, "GET", f"files/resumed/{path}") for path in "abc"] == ["a", "later", "later"]


async def test_purge_takes_what_a_search_has_found_in_subfolders(open_page, expect):
    page = await open_page("/healthz")
    await make_versioned(page, "combed")
    await store_many(page, "combed", ["draft", "sub/draft", "sub/draft-live", "sub/other"])
    for path in ("draft", "sub/draft", "sub/other"):
        await api(page, "DELETE", f"files/combed/{path}")
    await page.goto("/ui/files/combed/?deleted=true")
    await expect(page.get_by_role("row")).to_have_count(2)
    await page.get_by_role("searchbox").fill("draft")
    await expect(page.get_by_role("row")).to_have_count(3)
    await press(page, "Purge deleted…")
    await page.get_by_label("to confirm").fill("combed")
    await press(page, "Remove")
    await expect(page.locator(".note")).to_have_text("2 objects purged")
    versions = (await api(page, "GET", "versions/combed"))["versions"]
    assert {one["path"] for one in versions} == {"sub/draft-live", "sub/other"}


async def test_path_that_ends_with_a_slash_is_a_folder(open_page, expect):
    page = await open_page("/healthz")
    await store_many(page, "filed", ["r1.txt", "r2.txt"])
    await page.goto("/ui/files/filed/")
    await rename(page, "r1.txt", "archive/")
    await expect(page.get_by_role("row", name="archive")).to_be_visible()
    await expect(page.get_by_role("dialog")).to_have_count(0)
    await rename(page, "r2.txt", "archive")
    await expect(page.get_by_role("alert")).to_contain_text("archive is a folder")
    await page.get_by_role("dialog").get_by_role("textbox").fill("archive/")
    await press(page, "Move")
    await expect(page.get_by_role("row")).to_have_count(1)
    assert list(await etags(page, "filed")) == ["archive/r1.txt", "archive/r2.txt"]


async def test_failed_upload_stays_visible_and_empty_folders_are_uploaded(open_page, expect, tree):
    from tests.support.browser import drop_files  # noqa: PLC0415

    page = await open_page("/healthz", expected=("status of 403",))
    await api(page, "PUT", "buckets/brimful", {})
    await api(page, "PUT", "buckets/brimful/quota", {"size_bytes_max": 20})
    (tree / "empty").mkdir()
    await page.goto("/ui/files/brimful/")
    await expect(page.get_by_text("Drop files or folders here")).to_be_visible()
    await drop_files(page, tree)
    failure = page.get_by_text("“notes.md” was not uploaded")
    await expect(failure).to_contain_text("quota")
    await page.get_by_role("row", name="holiday").dblclick()
    await expect(page.get_by_role("row")).to_contain_text(["day one", "empty"])
    await api(page, "PUT", "buckets/brimful/quota", {})
    await press(page, "Try again")
    await expect(page.get_by_role("row", name="notes.md")).to_be_visible()
    await expect(failure).to_have_count(0)


async def test_running_upload_guards_its_folder_and_its_session(open_page, expect, store, tree):
    page = await open_page("/healthz")
    await store(page, "staying/in/a", "a")
    held = asyncio.Queue()
    await page.route("**/v1/files/staying/in/notes.md", lambda route: held.put(route), times=1)  # noqa: PLW0108
    await page.goto("/ui/files/staying/in/")
    await upload(page, tree / "notes.md")
    route = await held.get()
    await page.get_by_role("link", name="staying").click()
    await page.get_by_role("row", name="in Calculate").click()
    await page.keyboard.press("Delete")
    await expect(page.get_by_text("Uploads are still under way here")).to_be_visible()
    await press(page, "Log out")
    await expect(page.get_by_role("dialog")).to_contain_text("Uploading 1 file is still under way")
    await press(page, "Cancel")
    await route.continue_()
    await expect(page.get_by_text("Uploading 1 file")).to_have_count(0)
    assert list(await etags(page, "staying")) == ["in/a", "in/notes.md"]


async def test_replacing_leaves_no_siblings(open_page, expect, store, tree):
    page = await open_page("/healthz", expected=("status of 501",))
    await api(page, "PUT", "buckets/only-one", {"consistency": "available", "conflict": "keep-both"})
    for path in ("notes.md", "notes.md", "target"):
        await store(page, f"only-one/{path}", "old")
    await page.goto("/ui/files/only-one/")
    await upload(page, tree / "notes.md")
    await page.get_by_label("Replace them").check()
    async with page.expect_response(lambda response: response.request.method == "PUT"):
        await press(page, "Upload")
    await expect(page.get_by_text("Uploading")).to_have_count(0)
    await rename(page, "notes.md 43 B", "target")
    await page.get_by_label("Replace them").check()
    await press(page, "Move")
    await expect(page.get_by_text("1 object moved")).to_be_visible()
    assert await api(page, "GET", "files/only-one/target") == (tree / "notes.md").read_text()


async def test_restore_takes_the_selection_and_a_time_as_history_shows_it(open_page, expect, store):
    page = await open_page("/healthz", timezone_id="UTC")
    await make_versioned(page, "chosen")
    await store_many(page, "chosen", ["one/a", "two/a"])
    written_ms = max(one["modified_unix_ms"] for one in (await api(page, "GET", "files/chosen"))["files"])
    second = datetime.fromtimestamp(written_ms // 1000, UTC)
    await asyncio.sleep((second + timedelta(seconds=1) - datetime.now(UTC)).total_seconds())
    for path in ("one/a", "two/a"):
        await store(page, f"chosen/{path}", "spoilt")
    await page.goto("/ui/files/chosen/")
    await press(page, "Point in time")
    await page.get_by_label("Time (").evaluate("(field, time) => field.value = time", f"{second:%Y-%m-%dT%H:%M:%S}")
    await press(page, "Show")
    await expect(page.get_by_text("read-only")).to_be_visible()
    await page.get_by_role("row", name="two").click()
    await press(page, "Restore folder…", "Preview", "Restore", "Done")
    assert [await api(page, "GET", f"files/chosen/{path}") for path in ("one/a", "two/a")] == ["spoilt", "two/a"]


@pytest.mark.parametrize("is_versioned", [False, True])
async def test_deleted_folder_is_marked_and_a_folder_names_its_archive(open_page, expect, is_versioned):
    page, bucket = await open_page("/healthz"), f"marked-{is_versioned}".lower()
    if is_versioned:
        await make_versioned(page, bucket)
    await store_many(page, bucket, ["gone/a", "live/a", "live/b"])
    for path in ("gone/a", "live/a"):
        await api(page, "DELETE", f"files/{bucket}/{path}")
    await page.goto(f"/ui/files/{bucket}/?deleted=true")
    await expect(page.get_by_role("row")).to_have_text(["goneDeleted", "liveCalculate"])
    await page.get_by_role("row", name="live").click()
    async with page.expect_download() as started:
        await page.get_by_role("link", name="Download").click()
    download = await started.value
    with zipfile.ZipFile(await download.path()) as archive:
        assert (download.suggested_filename, archive.namelist()) == ("live.zip", ["live/b"])


async def test_new_bucket_refuses_a_name_that_is_taken(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 409",))
    await store(page, "occupied/a", "a")
    await page.goto("/ui/files/")
    await press(page, "New bucket")
    await page.get_by_role("dialog").get_by_label("Name").fill("occupied")
    await press(page, "Make bucket")
    await expect(page.get_by_role("alert")).to_have_text("There is already a bucket named occupied.")
    await page.get_by_role("dialog").get_by_label("Name").fill("vacant")
    await press(page, "Make bucket")
    await expect(page).to_have_url("/ui/files/vacant/")


async def test_cancelling_a_lifecycle_change_leaves_an_earlier_one_waiting(open_page, expect):
    page = await open_page("/healthz")
    await api(page, "PUT", "buckets/two-waits", {})
    first, second = ({"id": name, "prefix": f"{name}/", "expire_days": 3} for name in ("logs", "temp"))
    await api(page, "PUT", "buckets/two-waits/lifecycle", {"rules": [first]})
    waiting = await api(page, "GET", "buckets/two-waits/lifecycle/wait")
    await api(page, "PUT", "buckets/two-waits/lifecycle", {"rules": [first, second]})
    await page.goto("/ui/buckets/two-waits")
    await press(page, "Cancel change to temp")
    await expect(page.get_by_text("Change cancelled")).to_be_visible()
    assert await api(page, "GET", "buckets/two-waits/lifecycle/wait") == waiting


async def test_on_a_phone_one_tap_opens_a_folder_and_buttons_fit_a_finger(open_page, expect):
    page = await open_page("/healthz", **PHONE)
    await store_many(page, "tapped", ["album/a", "album/b"])
    await page.goto("/ui/files/tapped/")
    await page.locator(".tick").tap()
    await expect(page.get_by_role("button", name="Rename")).to_be_visible()
    assert await page.evaluate(SMALL_BUTTONS) == []
    await page.get_by_text("album").tap()
    await expect(page).to_have_url("/ui/files/tapped/album/")
