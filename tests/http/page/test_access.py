"""Folder rights, public folders, policies and the access check. Any refused request fails a test (see `Watch`)."""

import json
import re
import zipfile

import pytest

from tests.support.console import api, download, log_in_as, make_versioned, open_settings, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


def statement(actions, resource, effect="Allow", **others):
    names = [f"s3:{one}" for one in actions.split()]
    return {"Effect": effect, "Action": names, "Resource": f"arn:aws:s3:::{resource}", **others}


def policy(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements}, indent=1)


def home_policy(bucket, listing, files, *others):
    own = "home/${aws:username}/*"
    condition = {"StringLike": {"s3:prefix": own}}
    return policy(statement(listing, bucket, Condition=condition), statement(files, f"{bucket}/{own}"), *others)


async def log_in_as_new_key(page, **key):
    made = await api(page, "POST", "keys", key)
    await log_in_as(page, made)
    await page.goto("/")


CONFINED = {
    "granted": {"grants": {"granted/home/granted/": ["read", "write"]}},
    "ruled": {
        "policy": home_policy(
            "ruled", "ListBucket ListBucketVersions", "GetObject GetObjectVersion PutObject DeleteObject"
        )
    },
}


@pytest.mark.parametrize("name", CONFINED)
async def test_confined_key_works_in_its_folder(open_page, expect, store, tmp_path, name):
    page, home = await open_page("/healthz"), f"{name}/home/{name}"
    await make_versioned(page, name)
    for path, text in ((f"{home}/a.txt", "first"), (f"{home}/a.txt", "second"), (f"{name}/home/other/b", "b")):
        await store(page, path, text)
    await log_in_as_new_key(page, id=name, **CONFINED[name])
    await expect(page).to_have_url(f"/ui/files/{home}/")
    await page.get_by_role("row", name="a.txt").click()
    await expect(page.locator(".preview")).to_have_text("second")
    await press(page, "History")
    await page.locator(".file-history summary").nth(1).click()
    await press(page, "Restore")
    await expect(page.locator(".file-history summary")).to_have_count(3)
    await press(page, "Rename")
    await page.get_by_label("Path in").fill(f"home/{name}/kept/a.txt")
    await press(page, "Move")
    await page.get_by_role("row", name="kept").click()
    assert zipfile.ZipFile(await download(page)).read("kept/a.txt") == b"first"
    (tmp_path / "large.bin").write_bytes(bytes(17 << 20))
    async with page.expect_file_chooser() as chooser:
        await press(page, "Upload")
    await (await chooser.value).set_files(tmp_path / "large.bin")
    await page.get_by_role("row", name="large.bin").click()
    await press(page, "Delete", "Show deleted")
    await expect(page.get_by_role("row", name="large.bin")).to_contain_text("Deleted")
    await page.get_by_role("link", name="Objects").first.click()
    await page.get_by_role("link", name=f"{name} Limited access").click()
    await page.get_by_role("row", name="home").dblclick()
    await expect(page.get_by_role("row")).to_have_text([name])
    await expect(page.get_by_role("button", name="Upload")).to_have_count(0)


async def test_only_the_actions_of_a_policy_are_offered(open_page, expect, store):
    page = await open_page("/healthz")
    await make_versioned(page, "narrow")
    await store(page, "narrow/home/narrow/secret.txt", "secret")
    denial = statement("GetObject", "narrow/*/secret.txt", "Deny")
    above = {"StringEquals": {"s3:prefix": ["", "home/"], "s3:delimiter": "/"}}
    way_down = statement("ListBucket", "narrow", Condition=above)
    text = home_policy("narrow", "ListBucket", "GetObject PutObject", denial, way_down)
    await log_in_as_new_key(page, id="narrow", policy=text)
    await page.get_by_role("row", name="secret.txt").click()
    await expect(page.get_by_text("ETag")).to_be_visible()
    await expect(page.get_by_role("button", name=re.compile("Upload|Rename|Delete|History|Share"))).to_have_text(
        ["Upload", "Upload folder"]
    )
    await page.goto("/ui/files/narrow/home/other/")
    await expect(page.get_by_text("may not list this folder")).to_be_visible()


async def test_folder_is_shared_and_badges_follow_grant_and_policy(open_page, expect, store):
    page = await open_page("/healthz", permissions=["clipboard-write"])
    stranger = await open_page("/healthz", is_logged_in=False)
    for path in ("kiosk/open/a.txt", "kiosk/opened.txt"):
        await store(page, path, "a")
    await api(page, "POST", "keys", {"id": "author"})
    await page.goto("/ui/files/kiosk/open/")
    await press(page, "Access", "Allow a key…")
    await page.get_by_role("combobox").select_option("author")
    await press(page, "Allow", "Change…")
    assert (await api(page, "GET", "keys/author"))["grants"] == {"kiosk/open/": ["read"]}
    await page.get_by_label("knows an object's address").check()
    await press(page, "Save", "Copy the command", "Done")
    await expect(page.locator("main > .public")).to_have_text("Public: everyone can download")
    for path, status in {"kiosk/open/a.txt": 200, "kiosk/opened.txt": 401, "kiosk?prefix=open/": 401}.items():
        assert (await stranger.request.get(f"/v1/files/{path}")).status == status
    text = policy(statement("GetObject", "kiosk/open/*", Principal="*", Sid="Website"))
    await api(page, "PUT", "buckets/kiosk/policy", {"policy": text})
    await page.get_by_role("link", name="Objects").first.click()
    await expect(page.locator(".bucket", has_text="kiosk").locator(".tag")).to_have_text(
        ["Public folders", "Public by policy"]
    )
    await page.go_back()
    await press(page, "Access", "Change…")
    await page.get_by_label("Private").check()
    await press(page, "Save")
    await expect(page.get_by_role("alert").last).to_contain_text(re.compile("still not private.*Website"))
    await press(page, "Cancel")
    await expect(page.locator(".grantees")).not_to_contain_text("public grant")
    await expect(page.locator(".access")).to_contain_text(re.compile("Public: everyone can download.*Website"))


async def test_key_policy_is_edited_kept_and_explained(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 400",))
    await store(page, "ledger/2026/a.txt", "a")
    await api(page, "POST", "keys", {"id": "clerk@example.org"})
    await page.goto("/ui/keys")
    row, area = page.locator(".key", has_text="clerk@"), page.get_by_role("textbox", name="Policy")
    text = policy(statement("GetObject", "ledger/2026/<img src=x>*", "Deny", Sid="NoMarkup"))
    await press(row, "Policy")
    await press(page, "Home folder")
    await expect(page.get_by_text("The policy is valid")).to_be_visible()
    await area.fill(text.replace("GetObject", "<b>Get"))
    await press(page, "Save policy")
    await expect(page.get_by_role("alert")).to_contain_text("see line 7")
    await expect(area).to_have_accessible_description(re.compile("Line 7, .*s3:<b>Get"))
    await expect(page.locator("mark")).to_have_text("7")
    assert (await area.evaluate("one => one.value.slice(one.selectionStart)")).startswith('"s3:<b>')
    await page.keyboard.press("Escape")
    await area.fill(text)
    await press(page, "Save policy")
    await press(row, "Allow")
    await page.get_by_label("Bucket", exact=True).fill("ledger")
    await page.get_by_label("Folder").fill("2026")
    await press(page, "Allow")
    await press(row, "Check")
    for name, answer in {"a.txt": "^Yes.*ledger/2026/", "<img src=x>": r"^No.*NoMarkup[\s\S]*<img src=x>\*"}.items():
        await page.get_by_label("Bucket and path").fill(f"ledger/2026/{name}")
        await expect(page.locator(".answer")).to_be_empty()
        await page.keyboard.press("Enter")
        await expect(page.locator(".answer")).to_contain_text(re.compile(answer))
    await press(page, "Close", "Take back ledger/2026/: read")
    await expect(row.locator(".grant")).to_have_count(0)
    await press(row, "Edit policy")
    await expect(area).to_have_value(text)


async def test_operator_sees_an_owned_bucket_and_takes_it_back(open_page, expect):
    page = await open_page("/healthz")
    await api(page, "POST", "keys", {"id": "landlord"})
    await api(page, "POST", "spec", {"buckets": {"estate": {"owner": "landlord"}}})
    await page.goto("/ui/keys")
    row = page.locator(".key", has_text="landlord")
    await press(row, "Take back estate: admin")
    await expect(row.locator(".grant")).to_have_count(0)
    assert "owned_buckets" not in await api(page, "GET", "keys/landlord")


async def test_operator_removes_a_policy_that_locks_everyone_out(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 412", "status of 403"))
    await store(page, "lockout/a.txt", "a")
    await page.goto("/ui/buckets/lockout")
    await press(page, "Edit Policy", "Public folder")
    lockout = policy(*(statement("*", one, "Deny", Principal="*") for one in ("lockout", "lockout/*")))
    await api(page, "PUT", "buckets/lockout/policy", {"policy": lockout})
    await press(page, "Save policy")
    await expect(page.get_by_role("alert")).to_contain_text("someone else has changed")
    await page.close()
    page = await open_page("/")
    await page.locator(".bucket", has_text="lockout").click()
    await open_settings(page)
    await press(page, "Edit Policy", "Clear", "Save policy")
    await expect(page.get_by_role("region", name="Policy")).to_contain_text("None")
    await page.go_back()
    await expect(page.get_by_role("row", name="a.txt")).to_be_visible()


async def test_key_policy_may_name_its_own_key(open_page, expect):
    page = await open_page("/healthz", expected=("status of 400",))
    await api(page, "POST", "keys", {"id": "builder"})
    await page.goto("/ui/keys")
    await press(page.locator(".key", has_text="builder"), "Policy")
    area = page.get_by_role("textbox", name="Policy")
    await area.fill(policy(statement("GetObject", "cache/*", Principal="other")))
    await press(page, "Save policy")
    await expect(page.get_by_role("alert")).to_contain_text("see line 10")
    await area.fill(policy(statement("GetObject", "cache/*", Principal="builder")))
    await expect(page.get_by_text("The policy is valid")).to_be_visible()
    await press(page, "Save policy")
    await expect(page.get_by_text("Policy saved")).to_be_visible()
    stored = await api(page, "GET", "keys/builder/policy")
    assert json.loads(stored["policy"])["Statement"] == [statement("GetObject", "cache/*")]
