"""The console offers what the node allows, checks what saving checks, and shows what is in force."""

import json

import pytest

from tests.support.console import api, loaded, log_in_as, press
from tests.support.page.credentials import allowing, confirm
from tests.support.page.sign_on import provider, sign_on

__all__ = ["provider"]
pytestmark = pytest.mark.asyncio(loop_scope="session")


async def as_key(open_page, new, path, **options):
    page = await open_page("/healthz", **options)
    await log_in_as(page, await api(page, "POST", "keys", new))
    await page.goto(path)
    return page


async def buttons(page, path, sign):
    """Return the names of the buttons in a view, once it shows a text."""
    await page.goto(path)
    await page.locator("main").get_by_text(sign).first.wait_for()
    await loaded(page)
    return [text.strip() for text in await page.locator("main :is(button, a.button):visible").all_inner_texts()]


async def test_a_policy_gives_the_button_for_a_new_bucket_and_a_deny_takes_it(open_page, expect):
    page = await as_key(open_page, {"policy": allowing("by-policy-*")}, "/ui/files/")
    await press(page, "New bucket")
    await page.get_by_label("Name").fill("by-policy-1")
    await press(page, "Make bucket")
    await expect(page).to_have_url("/ui/files/by-policy-1/")
    denied = {"grants": {"never-*": ["create"]}, "policy": allowing("*", "s3:CreateBucket").replace("Allow", "Deny")}
    page = await as_key(open_page, denied, "/healthz")
    assert "New bucket" not in await buttons(page, "/ui/files/", "There is no bucket")


@pytest.mark.parametrize("right", ["inspect", "operate"])
async def test_only_an_operator_gets_the_buttons_of_the_cluster(open_page, right):
    page = await as_key(open_page, {"rights": [right]}, "/healthz")
    found = await buttons(page, "/ui/cluster", "The data directories take")
    await page.goto("/ui/nodes/n2")
    await page.get_by_label("idle job").check()
    found += await page.locator("main button:visible").all_inner_texts()
    if right == "operate":
        assert {"Change the ring", "Reclaim now", "Count replicas now", "Drain", "Pause"} <= set(found)
    else:
        found += await buttons(page, "/ui/cluster/change", "The data directories take")
        assert not any(found)


async def test_an_operator_by_single_sign_on_is_offered_only_to_take_away(provider, open_page, expect):
    admin = await open_page("/healthz")
    await api(admin, "POST", "keys/staff/allow", {"rights": ["operate"]})
    await api(admin, "POST", "keys", {"id": "seen-by-sso"})
    await api(admin, "PUT", "groups/seen-by-sso")
    page = await open_page(is_logged_in=False, expected=(provider.issuer, "status of 409"))
    with provider:
        await sign_on(page, "u1")
        await expect(page.get_by_text("User: alice")).to_be_visible()
    offered = set()
    for path, sign in ("", "seen-by-sso"), ("/groups", "seen-by-sso"), ("/policies", "readonly"), ("/sign-on", "staff"):
        offered.update(await buttons(page, f"/ui/keys{path}", sign))
    await press(page, "Take back cluster: operate")
    await expect(page.get_by_role("dialog")).to_contain_text("Lock yourself out?")
    offered.update(await buttons(page, "/ui/credentials?key=seen-by-sso", "None yet"))
    assert offered - {""} == {"Check", "Credentials", "Disable", "Log out a user…"}
    await page.goto("/ui/files/people/alice/")
    await press(page, "Access", "Change…")
    await expect(page.get_by_role("radio")).to_have_count(1)
    await expect(page.locator("button", has_text="Allow a key")).to_have_count(0)


async def test_an_operator_confirms_the_loss_of_her_own_operate(open_page, expect):
    page = await as_key(open_page, {"id": "careless", "rights": ["operate"]}, "/ui/keys", expected=("status of 40",))
    await api(page, "POST", "keys", {"id": "colleague", "rights": ["operate"]})
    await page.reload()
    await page.get_by_label("Filter keys").fill("colleague")
    await press(page, "Take back cluster: operate")
    await expect(page.locator(".key .grant")).to_have_count(0)
    await page.get_by_label("Filter keys").fill("careless")
    await press(page, "Take back cluster: operate", "Cancel")
    await expect(page.get_by_text("you keep the permission operate")).to_be_visible()
    assert (await api(page, "GET", "session"))["rights"] == ["operate"]
    await press(page, "Take back cluster: operate")
    await confirm(page, "Give it up", "operate")
    await expect(page.get_by_text("There is no bucket that your key may list")).to_be_visible()
    await expect(page.get_by_role("link", name="Keys")).to_have_count(0)


async def test_every_way_to_lose_operate_through_a_group_asks_first(open_page, expect):
    page = await open_page("/healthz", expected=("status of 409",))
    everything = '{"Statement": [{"Effect": "Allow", "Action": "admin:*"}]}'
    await api(page, "PUT", "named-policies/ruling", {"policy": everything, "rules": "minio"})
    await api(page, "PUT", "groups/rulers")
    await api(page, "POST", "groups/rulers/policies", {"attach": ["ruling"]})
    await log_in_as(page, await api(page, "POST", "keys", {"id": "ruler", "groups": ["rulers"]}))
    dialog = page.get_by_role("dialog")

    async def decline():
        await expect(dialog.last).to_contain_text("Lock yourself out?")
        await press(page, "Cancel")
        await expect(dialog).to_contain_text("you keep the permission operate")
        await press(page, "Cancel")

    await page.goto("/ui/keys")
    await press(page, "Groups of ruler")
    await dialog.get_by_label("rulers").uncheck()
    await press(page, "Save")
    await decline()
    await page.goto("/ui/keys/groups")
    for button, name in ("Members of rulers", "ruler"), ("Named policies of rulers", "ruling"):
        await press(page, button)
        await dialog.get_by_label(name, exact=True).uncheck()
        await press(page, "Save")
        await decline()
    await press(page, "Disable rulers", "Disable")
    await decline()
    await press(page, "Delete rulers")
    await confirm(page, "Delete", "rulers")
    await decline()
    await page.goto("/ui/keys/policies")
    await press(page, "Edit ruling")
    await dialog.get_by_label("Policy").fill(allowing("nothing"))
    await press(page, "Save policy")
    await decline()
    assert (await api(page, "GET", "session"))["rights"] == ["operate"]


async def test_the_editor_refuses_a_principal_in_a_named_policy(open_page, expect):
    page = await open_page("/ui/keys/policies")
    await press(page, "New policy")
    policy = json.loads(allowing("aaa"))
    await page.get_by_role("dialog").get_by_label("Policy").fill(json.dumps(policy))
    await expect(page.locator("#policy-status")).to_have_text("The policy is valid.")
    policy["Statement"][0]["Principal"] = "*"
    await page.get_by_role("dialog").get_by_label("Policy").fill(json.dumps(policy))
    await expect(page.locator("#policy-status")).to_contain_text("Line 1, column")


async def test_a_new_key_drops_no_ticked_permission(open_page, expect):
    page = await open_page("/ui/keys")
    dialog = page.get_by_role("dialog")
    await press(page, "New key")
    await dialog.get_by_label("Name").fill("ticked")
    await dialog.get_by_label("Id (optional)").fill("ticked")
    await expect(dialog.locator("input:checked")).to_have_count(0)
    await dialog.get_by_label("write", exact=True).check()
    await press(page, "Make key")
    await expect(dialog.get_by_role("alert")).to_contain_text("Name the bucket for the ticked permissions")
    await dialog.get_by_label("Bucket").fill("inbox")
    await press(page, "Make key", "Done")
    assert (await api(page, "GET", "keys/ticked"))["grants"] == {"inbox": ["write"]}


async def test_what_is_disabled_looks_so_on_the_pages_of_its_accounts_and_members(open_page, expect):
    page = await open_page("/healthz")
    for group in ("resting", "working"):
        await api(page, "PUT", f"groups/{group}")
    for key in ("away", "ended", "present"):
        await api(page, "POST", "keys", {"id": key, "groups": ["resting", "working"]})
        await api(page, "POST", "accounts", {"id": f"{key}-ci", "parent": key})
    await api(page, "POST", "keys/away/disable")
    await api(page, "POST", "keys/ended/expire", {"expires_unix_ms": 10**12})
    await api(page, "POST", "groups/resting/disable")
    await page.goto("/ui/keys/groups")
    members = ["member: away (disabled)", "member: ended (expired)", "member: present"]
    await expect(page.locator("[data-key=working] .grant")).to_have_text(members)
    await page.goto("/ui/keys")
    await page.get_by_label("Filter keys").fill("present")
    await expect(page.locator("[data-key=present] .grant")).to_have_text(
        ["group: resting (disabled)", "group: working"]
    )
    for key, own, account in ("away", "Disabled", "its parent away is disabled"), ("present", *["Never expires"] * 2):
        await page.goto(f"/ui/credentials?key={key}")
        await expect(page.get_by_role("region", name="Secret")).to_contain_text(own)
        await expect(page.locator(".key .facts")).to_contain_text(account)
