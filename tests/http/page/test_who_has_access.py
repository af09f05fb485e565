"""The Access dialog lists everyone who has access, and says "Private" only if that is true."""

import re

import pytest

from tests.support.console import api, press
from tests.support.policy_documents import document, key_document, statement

pytestmark = pytest.mark.asyncio(loop_scope="session")

SECRET = "the-secret-of-all-users"


async def open_access(page, folder):
    await page.goto(f"/ui/files/{folder}")
    await press(page, "Access")
    return page.locator(".access h2").first


async def by_subfolder(page, bucket):
    await api(page, "POST", "keys/anonymous/allow", {"bucket": f"{bucket}/top/mine/sub/", "rights": ["get"]})


async def by_parent(page, bucket):
    await api(page, "POST", "keys/anonymous/allow", {"bucket": f"{bucket}/top/", "rights": ["get"]})


async def by_policy(page, bucket):
    await api(page, "PUT", f"buckets/{bucket}/policy", {"policy": document(statement(resource=f"{bucket}/*.txt"))})


async def by_tags(page, bucket):
    policy = document(statement(action="s3:GetObjectTagging", resource=f"{bucket}/*"))
    await api(page, "PUT", f"buckets/{bucket}/policy", {"policy": policy})


async def by_object_acl(page, bucket):
    await api(page, "PUT", f"buckets/{bucket}/file-acls", {"mode": "on"})
    await api(page, "PUT", f"acls/{bucket}/top/mine/sub/a.txt", {"acl": "public-read"})


@pytest.mark.parametrize(
    ("opening", "title", "cause"),
    [
        (by_subfolder, "Partly public", "the public grant on by-subfolder/top/mine/sub/"),
        (by_parent, "Public: everyone can download", "the public grant on by-parent/top/"),
        (by_policy, "Partly public", "Statement[0] of the bucket's policy"),
        (by_tags, "Public: everyone can use s3:GetObjectTagging", "Statement[0] of the bucket's policy"),
        (by_object_acl, "Partly public", "by-object-acl/top/mine/sub/a.txt by the object ACL public-read"),
    ],
)
async def test_private_is_neither_preselected_nor_saved_while_untrue(open_page, expect, store, opening, title, cause):
    page, bucket = await open_page("/healthz"), opening.__name__.replace("_", "-")
    stranger = await open_page("/healthz", is_logged_in=False)
    for path in ("top/mine/sub/a.txt", "other/b.png"):
        await store(page, f"{bucket}/{path}", "a")
    await expect(await open_access(page, f"{bucket}/top/mine/")).to_have_text("Private")
    await opening(page, bucket)
    heading = await open_access(page, f"{bucket}/top/mine/")
    await expect(heading).to_have_text(title)
    await expect(page.locator('.grantees [data-key="anonymous"]')).to_contain_text(cause)
    await press(page, "Change…")
    await expect(page.get_by_role("radio", name="Unchanged")).to_be_checked()
    await page.get_by_role("radio", name=re.compile("^Private")).check()
    await press(page, "Save")
    if opening is by_subfolder:
        await expect(heading).to_have_text("Private")
    else:
        await expect(page.get_by_role("alert").last).to_contain_text(
            re.compile(f"still not private.*{re.escape(cause)}")
        )
    answer = await stranger.request.get(f"/v1/files/{bucket}/top/mine/sub/a.txt")
    assert answer.status == (401 if opening in (by_subfolder, by_tags) else 200)


async def test_groups_policies_and_conditions_are_listed_a_page_at_a_time(open_page, expect, store):
    page = await open_page("/healthz")
    await store(page, "crowd/a.txt", "a")
    members = [f"crowd-{number:02}" for number in range(55)]
    in_office = statement(resource="crowd/<b>/*", Condition={"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}})
    keys = {one: {"secret": SECRET} for one in members}
    keys["crowd-x"] = {"secret": SECRET, "policy": key_document(in_office), "grants": {"crowd/in/": ["write"]}}
    policies = {"crowd-reads": {"policy": key_document(statement(resource="crowd/*"))}}
    groups = {"crowd": {"members": members, "policies": ["crowd-reads"]}}
    await api(page, "POST", "spec", {"keys": keys, "policies": policies, "groups": groups})
    try:
        await open_access(page, "crowd/")
        rows = page.locator(".grantees > li")
        await expect(rows).to_have_count(50)
        await expect(rows.filter(has_text="crowd-07")).to_contain_text("the policy crowd-reads of the group crowd")
        await press(page, "Show more")
        await expect(rows.filter(has_text="crowd-54")).to_contain_text("Not used since")
        await page.get_by_role("searchbox", name="Filter by key").fill("crowd-x")
        await page.keyboard.press("Enter")
        await expect(rows).to_contain_text([re.compile("PartConditionalCan download in crowd/<b>/.*aws:sourceip")])
        await press(page, "Take back crowd/in/: write")
        await expect(rows).to_have_count(50)
        assert not (await api(page, "GET", "keys/crowd-x"))["grants"]
    finally:
        for one in keys:
            await api(page, "DELETE", f"keys/{one}")
        await api(page, "DELETE", "groups/crowd")
        await api(page, "DELETE", "named-policies/crowd-reads")


async def test_a_folder_with_a_link_is_not_called_private(open_page, expect, store):
    page = await open_page("/healthz")
    await store(page, "linked/out/a.txt", "a")
    link = await api(page, "POST", "links", {"bucket": "linked", "folder": "out/"})
    await expect(await open_access(page, "linked/")).to_have_text("Shared by link")
    row = page.locator(".grantees > li", has_text=f"Link {link['id']}")
    await expect(row).to_contain_text("list and download in linked/out/ by a link from token")
    await api(page, "DELETE", f"links/{link['id']}")
    await expect(await open_access(page, "linked/")).to_have_text("Private")


async def test_no_verdict_is_shown_without_an_answer(open_page, expect, store):
    page = await open_page("/healthz", expected=("status of 409",))
    await store(page, "unanswered/a.txt", "a")
    await page.route("**/v1/buckets/unanswered/who*", lambda route: route.fulfill(status=409), times=1)
    heading = await open_access(page, "unanswered/")
    await expect(page.locator(".access")).to_contain_text("Who has access is not known")
    await expect(heading).to_have_count(0)
    await press(page, "Try again")
    await expect(heading).to_have_text("Private")
