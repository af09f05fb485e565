"""Groups, named policies, service accounts and secrets in the console."""

from urllib.parse import quote

import pytest

from tests.support.console import ODD, ODD_SHOWN, api, log_in_as, press, serious_findings
from tests.support.page.credentials import allowing, confirm, status, take_secret

pytestmark = pytest.mark.asyncio(loop_scope="session")

#: Groups and policies have printable names.
MARKUP = "<img src=x> a/b?#%"


async def tick(page, expect, button, *names):
    await press(page, button)
    for name in names:
        await page.get_by_label("Filter", exact=True).fill(name)
        await page.get_by_role("checkbox").click()
    await press(page, "Save")
    await expect(page.get_by_role("dialog")).to_have_count(0)


async def test_a_team_is_set_up_used_and_removed(open_page, expect, store):
    page = await open_page("/ui/keys", expected=("status of 409",))
    await store(page, "studio/plan.txt", "plan")
    dialog = page.get_by_role("dialog")
    await press(page, "New key")
    await dialog.get_by_label("Name").fill("Ines")
    await dialog.get_by_label("Id (optional)").fill("ines")
    await press(page, "Make key")
    ines = await take_secret(page)
    assert ines[0] == "ines"

    await page.get_by_role("link", name="Policies", exact=True).click()
    await press(page, "New policy")
    await dialog.get_by_label("Name").fill(MARKUP)
    await dialog.get_by_label("Policy").fill(allowing("studio"))
    await press(page, "Save policy")
    row = page.locator(".key", has_text=MARKUP)
    await expect(row).to_contain_text("Not attached")
    await page.get_by_role("link", name="Groups", exact=True).click()
    await press(page, "New group")
    await dialog.get_by_label("Name").fill(MARKUP)
    await page.keyboard.press("Enter")
    await tick(page, expect, f"Members of {MARKUP}", "ines")
    assert await status(page, *ines, "/studio/plan.txt") == 403
    await tick(page, expect, f"Named policies of {MARKUP}", MARKUP)
    await expect(row).to_contain_text(f"policy: {MARKUP}member: ines")
    await expect(page.locator("main img")).to_have_count(0)
    assert await serious_findings(page) == []

    user = await open_page("/healthz")
    await log_in_as(user, {"key": {"id": "ines"}, "secret": ines[1]})
    await user.goto("/ui/files/")
    await user.get_by_role("link", name="studio").click()
    async with user.expect_file_chooser() as chooser:
        await user.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files({"name": "hers.txt", "mimeType": "text/plain", "buffer": b"hers"})
    await expect(user.get_by_role("row")).to_contain_text(["hers.txt", "plan.txt"])
    await expect(user.get_by_role("link", name="Credentials")).to_have_count(0)
    await user.goto("/healthz")

    await press(page, f"Disable {MARKUP}", "Disable")
    await expect(row).to_contain_text("Disabled")
    assert await status(page, *ines, "/studio/plan.txt") == 403
    await press(page, f"Enable {MARKUP}")
    await expect(row).not_to_contain_text("Disabled")
    assert await status(page, *ines, "/studio/plan.txt") == 200

    await page.get_by_role("link", name="Policies", exact=True).click()
    await expect(row).to_contain_text(f"group: {MARKUP}")
    await press(page, f"Delete {MARKUP}")
    await confirm(page, "Delete", MARKUP)
    await expect(dialog).to_contain_text("detach it first")
    for view in ("groups", "policies"):
        await page.goto(f"/ui/keys/{view}")
        await press(page, f"Delete {MARKUP}")
        await confirm(page, "Delete", MARKUP)
        await expect(row).to_have_count(0)
    assert await status(page, *ines, "/studio/plan.txt") == 403


async def test_a_named_policy_keeps_its_rules_and_the_changes_of_others(open_page, expect):
    page = await open_page("/healthz", expected=("status of 412",))
    first, theirs, ours = (
        allowing(bucket, ["s3:GetObject", "s3:ForceDeleteBucket"]) for bucket in ("aaa", "bbb", "ccc")
    )
    await api(page, "PUT", "named-policies/carried", {"policy": first, "rules": "minio"})
    await page.goto("/ui/keys/policies")
    dialog = page.get_by_role("dialog")
    await press(page, "New policy")
    await dialog.get_by_label("Name").fill("carried")
    await dialog.get_by_label("Policy").fill(first)
    await expect(dialog).to_contain_text("Line 1, column")
    await dialog.get_by_label("Policy").fill(allowing("ddd"))
    await press(page, "Save policy")
    await expect(dialog).to_contain_text("there is a policy with this name already")
    await press(page, "Cancel", "Edit carried")
    await expect(dialog).to_contain_text("The policy is valid")
    await api(page, "PUT", "named-policies/carried", {"policy": theirs})
    await dialog.get_by_label("Policy").fill(ours)
    await press(page, "Save policy")
    await expect(dialog).to_contain_text("someone else has changed this policy")
    await press(page, "Cancel", "Edit carried")
    await expect(dialog.get_by_label("Policy")).to_have_value(theirs)
    await dialog.get_by_label("Policy").fill(ours)
    await press(page, "Save policy")
    await expect(dialog).to_have_count(0)
    saved = await api(page, "GET", "named-policies/carried")
    assert (saved["policy"], saved["rules"]) == (ours, "minio")


async def test_a_service_account_keeps_and_shows_its_rules(open_page, expect):
    page = await open_page("/healthz")
    first, edited = (allowing(bucket, ["s3:GetObject", "s3:ForceDeleteBucket"]) for bucket in ("aaa", "bbb"))
    await api(page, "POST", "keys", {"id": "carrier"})
    new = {"id": "carrier-ci", "name": "carried", "parent": "carrier", "policy": first, "policy_rules": "minio"}
    await api(page, "POST", "accounts", new)
    await page.goto("/ui/credentials?key=carrier")
    await expect(page.locator(".key")).to_contain_text("with MinIO's rules")
    dialog = page.get_by_role("dialog")
    await press(page, "Edit carried")
    await expect(dialog).to_contain_text("the meaning that MinIO gives it")
    await dialog.get_by_label("Policy").fill(edited)
    await expect(dialog).to_contain_text("The policy is valid")
    await press(page, "Save")
    await expect(dialog).to_have_count(0)
    saved = await api(page, "GET", "accounts/carrier-ci")
    assert (saved["policy"], saved["policy_rules"]) == (edited, "minio")


async def test_an_operator_manages_a_user(open_page, expect):
    page = await open_page("/healthz")
    made = await api(page, "POST", "keys", {"id": "omar", "name": "MinIO: user"})
    for group in ("day", "night", "weekend"):
        await api(page, "PUT", f"groups/{group}")
    await api(page, "POST", "groups/day/members", {"add": ["omar"]})
    await page.goto("/ui/keys")
    await page.get_by_label("Filter keys").fill("omar")
    await press(page, "Groups of omar")
    for group in ("day", "night"):
        await page.get_by_role("checkbox", name=group).click()
    await api(page, "POST", "groups/weekend/members", {"add": ["omar"]})
    await press(page, "Save")
    await tick(page, expect, "Named policies of omar", "readonly")
    await expect(page.locator(".key .grant")).to_have_text(["group: night", "group: weekend", "policy: readonly"])

    await page.get_by_role("link", name="Credentials of omar").click()
    await page.get_by_label("Self-service").check()
    await expect(page.get_by_text("Self-service is on")).to_be_visible()
    assert (await api(page, "GET", "keys/omar"))["self_service"]
    await press(page, "New account", "Make account")
    account = await take_secret(page)
    await press(page, "New secret", "Replace secret")
    omar = await take_secret(page)
    assert [await status(page, *one) for one in (("omar", made["secret"]), omar, account)] == [401, 200, 200]

    await api(page, "POST", "keys", {"id": "flattened", "name": "MinIO: service account", "username": "omar"})
    await page.goto("/ui/keys")
    await page.get_by_label("Filter keys").fill("omar")
    await expect(page.locator(".key", has_text=account[0])).to_contain_text("Service account of omar")
    await press(page, "Revoke omar")
    await expect(page.get_by_role("dialog")).to_contain_text(f"also revokes its 1 service account ({account[0]})")
    await expect(page.get_by_role("dialog")).to_contain_text("(flattened), from an earlier import, must be revoked")
    await confirm(page, "Revoke", "omar")
    await expect(page.locator(".key")).to_have_count(0)
    assert await status(page, *account) == 401


async def test_a_user_manages_her_own_credentials_on_a_phone(open_page, expect, store):
    admin = await open_page("/ui/activity")
    await store(admin, "atelier/a.txt", "a")
    new = {"id": "mara", "name": "MinIO: user", "self_service": True, "grants": {"atelier": ["read", "write"]}}
    made = await api(admin, "POST", "keys", new)
    page = await open_page("/healthz")
    await log_in_as(page, made)
    await page.goto("/ui/files/")
    await expect(page.get_by_role("navigation", name="Console")).to_contain_text("Key: mara")
    await page.set_viewport_size({"width": 360, "height": 640})
    await page.get_by_role("link", name="Credentials").click()
    await press(page, "New secret", "Replace secret")
    mara = await take_secret(page)
    assert [await status(admin, *one) for one in (("mara", made["secret"]), mara)] == [401, 200]

    # She is still logged in.
    dialog = page.get_by_role("dialog")
    await press(page, "New account")
    await dialog.get_by_label("Name").fill("backup")
    await press(page, "Read only", "Make account")
    account = await take_secret(page)
    assert [await status(admin, *account, "/atelier/a.txt", method) for method in ("GET", "DELETE")] == [200, 403]
    await press(page, "Edit backup")
    await dialog.get_by_label("Policy").fill("")
    await api(page, "POST", f"accounts/{quote(account[0])}", {"name": ODD})
    await press(page, "Save")
    await expect(page.locator(".key")).to_contain_text("all permissions of its parent")
    assert await status(admin, *account, "/atelier/a.txt", "DELETE") == 204
    assert account[1] not in await page.content()
    assert await serious_findings(page) == []
    assert await page.locator(".view-body").evaluate("body => body.scrollWidth <= body.clientWidth")

    await press(page, f"New secret of {ODD_SHOWN}", "Replace secret")
    renewed = await take_secret(page)
    assert [await status(admin, *one) for one in (account, renewed)] == [401, 200]
    await press(page, f"Disable {ODD_SHOWN}")
    await expect(page.locator(".key")).to_contain_text("Disabled")
    assert await status(admin, *renewed) == 401
    await press(page, f"Revoke {ODD_SHOWN}")
    await confirm(page, "Revoke", ODD_SHOWN)
    await expect(page.locator(".key")).to_have_count(0)

    audit = admin.get_by_role("region", name="Audit log")
    await audit.get_by_label("Object").fill("atelier/a.txt")
    await audit.get_by_role("button", name="Search", exact=True).click()
    await expect(audit.locator("tbody tr").first).to_contain_text("service account of mara")


async def test_a_new_secret_stays_in_sight_if_the_login_fails(open_page, expect):
    page = await open_page("/healthz", expected=("status of 401",))
    await log_in_as(page, await api(page, "POST", "keys", {"id": "noor", "self_service": True}))
    await page.goto("/ui/credentials")
    await page.route("**/v1/session", lambda r: r.fulfill(status=401) if r.request.method == "POST" else r.continue_())
    await press(page, "New secret", "Replace secret")
    await expect(page.get_by_text("Log in again with the new secret")).to_be_visible()
    noor = await take_secret(page)
    await expect(page.get_by_role("heading", name="Log in to dynafs")).to_be_visible()
    assert await status(page, *noor) == 200


async def test_ten_thousand_keys_are_drawn_a_page_at_a_time(open_page, expect):
    """The list is multiplied on its way, since storing that many keys would take minutes."""
    page = await open_page("/healthz")
    key = (await api(page, "POST", "keys", {"id": "crowd-9999"}))["key"]
    await api(page, "PUT", "groups/crowd")
    listing = await api(page, "GET", "keys") | {"keys": [key | {"id": f"crowd-{i}"} for i in range(10_000)]}
    await page.route("**/v1/keys", lambda route: route.fulfill(json=listing))
    await page.goto("/ui/keys")
    await press(page, "Show more (9,900 left)")
    await expect(page.locator(".key")).to_have_count(200)
    await page.get_by_label("Filter keys").fill("CROWD-9999")
    await expect(page.locator(".key")).to_have_count(1)
    await page.get_by_role("link", name="Groups", exact=True).click()
    await tick(page, expect, "Members of crowd", "crowd-9999")
    assert (await api(page, "GET", "groups/crowd"))["members"] == ["crowd-9999"]
