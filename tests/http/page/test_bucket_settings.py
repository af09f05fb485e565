"""The page of a bucket's settings, and the buttons above a folder."""

import json

import pytest

from tests.support.console import api, log_in_as, make_versioned, open_settings, press

pytestmark = pytest.mark.asyncio(loop_scope="session")

DENY = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::summed/kept/*"}
BUCKET = {
    "public": ["get"], "quota": {"size_bytes_max": 1 << 30}, "tags": {"team": "web"}, "file_acls": "private-only",
    "object_lock": True, "default_retention": {"mode": "governance", "days": 30},
    "lifecycle": [{"id": "logs", "prefix": "logs/", "expire_days": 7, "abort_uploads_days": 1}],
    "cors": [{"origins": [f"https://{i}.test"], "methods": ["GET"]} for i in range(7)],
    "policy": json.dumps({"Version": "2012-10-17", "Statement": DENY}),
}  # fmt: skip
SUMMARIES = {
    "Access": "Public: everyone can read objects by their names", "Policy": "1 Deny statement",
    "Object ACLs": "Follow private only", "Versioning": "locked in governance mode for 30 days",
    "Lifecycle": "logs: Deletes objects that begin with “logs/” 7 days after their last write. Aborts uploads after 1",
    "CORS": "GET from https://3.testand 3 more", "Events": "No rules", "Quota": "At most 1.0 GiB", "Tags": "team=web",
    "Consistency": "Strong consistencyRead quorum R = 2, write quorum W = 2Failed nodes tolerated with 3 replicas: 1",
    "Website": "Off", "Encryption": "Off",
}  # fmt: skip


async def test_every_setting_is_summed_up_and_follows_its_form(open_page, expect):
    page = await open_page("/healthz")
    await api(page, "POST", "spec", {"buckets": {"summed": BUCKET}})
    await page.goto("/ui/files/summed/a/folder/")
    await open_settings(page)
    for title, text in SUMMARIES.items():
        await expect(page.get_by_role("region", name=title)).to_contain_text(text)
    await press(page, "Edit Quota", "Remove quota")
    await expect(page.get_by_role("region", name="Quota")).to_contain_text("No limit")
    await expect(page.get_by_role("button", name="Edit Quota")).to_be_focused()


async def test_a_key_sees_only_what_it_may(open_page, expect):
    page = await open_page("/healthz", expected=("status of 404",))
    await api(page, "PUT", "buckets/peeked", {})
    await page.goto("/ui/buckets/never-made")
    await expect(page.get_by_role("heading", name="There is no bucket")).to_be_visible()
    await log_in_as(page, await api(page, "POST", "keys", {"grants": {"peeked": ["read"]}}))
    await page.goto("/ui/buckets/peeked")
    await expect(page.get_by_role("region", name="Versioning")).to_contain_text("Off")
    await expect(page.locator(".settings button")).to_have_count(0)
    await page.goto("/ui/buckets/never-made")
    await expect(page.get_by_text("may not see this bucket's settings")).to_be_visible()


async def test_buttons_for_folders_keep_their_labels(open_page, expect):
    page = await open_page("/healthz")
    await make_versioned(page, "labelled")
    await page.goto("/ui/files/labelled/")
    await expect(page.get_by_role("button", name="Point in time")).to_be_visible()
    for width in (1280, 800, 360):
        await page.set_viewport_size({"width": width, "height": 720})
        for name in ("New folder", "Upload folder"):
            button = page.get_by_role("button", name=name)
            assert await button.inner_text() == name, width
            await expect(button).to_be_in_viewport(ratio=0.99)


async def test_a_website_is_edited_without_losing_its_rules(open_page, expect):
    page = await open_page("/healthz", expected=("status of 400", "status of 412"))
    address, dialog = "buckets/edited-site/website", page.get_by_role("dialog")
    summary = page.get_by_role("region", name="Website")
    site = {"index": "i.html", "error": "<b>\u202e.html", "rules": [{"prefix": "old/", "replace_prefix": ""}]}
    await api(page, "PUT", "buckets/edited-site", {})
    await page.goto("/ui/buckets/edited-site")
    await press(page, "Edit Website")
    await dialog.get_by_label("Serve this bucket").check()
    await api(page, "PUT", address, site)
    await press(page, "Save")
    await expect(dialog).to_contain_text("someone else has changed the website")
    await press(page, "Cancel", "Edit Website")
    await dialog.get_by_label("Index document").fill("a/b.html")
    await press(page, "Save")
    await expect(dialog).to_contain_text("without a slash")
    await dialog.get_by_label("Index document").fill("home.html")
    await press(page, "Save")
    await expect(summary).to_contain_text(r"home.html, error document <b>\u202e.html, 1 routing rule")

    await press(page, "Edit Website")
    await dialog.get_by_label("Redirect all").check()
    await dialog.get_by_label("Host name").fill("example.test")
    await press(page, "Save")
    assert await api(page, "GET", address) == site | {"index": "home.html"}
    await dialog.get_by_label("Also remove its 1 routing rule").check()
    await press(page, "Save")
    await expect(summary).to_contain_text("Redirects all requests to example.test")
    await press(page, "Edit Website")
    await dialog.get_by_label("Off").check()
    await press(page, "Save")
    await expect(summary).to_contain_text("Off")
