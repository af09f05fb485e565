"""Providers and roles are made, changed and removed in the console."""

import pytest
import pytest_asyncio

from dynafs.client import DynafsClient
from tests.support.console import api, press, serious_findings
from tests.support.oidc import CLIENT_SECRET, RealProvider

pytestmark = pytest.mark.asyncio(loop_scope="session")

GITHUB = "https://token.actions.githubusercontent.com"  # never dialled


@pytest_asyncio.fixture(loop_scope="session", autouse=True)
async def _no_sign_on_is_left(nodes, token):
    yield
    async with DynafsClient(nodes.url("n1"), token) as admin:
        spec = await admin.export_spec()
        for name in spec.providers or ():
            await admin.remove_provider(name)
        for name in spec.roles or ():
            await admin.revoke_key(name)


async def fill(page, **fields):
    for label, text in fields.items():
        await page.get_by_role("dialog").get_by_label(label.replace("_", " "), exact=True).last.fill(text)


async def save(page, expect, button):
    await press(page, button)
    await expect(page.get_by_role("dialog")).to_have_count(0)


async def confirm(page, name, button):
    await page.get_by_label("to confirm").fill(name)
    await press(page, button)


async def test_sign_on_is_set_up_used_changed_and_removed(open_page, expect, nodes):
    provider = RealProvider(f"{nodes.url('n1')}/ui/login/corp")
    page = await open_page("/ui/keys", expected=("status of 400",))
    await page.get_by_role("link", name="Single sign-on").click()
    with provider:
        await press(page, "New provider")
        await fill(page, Name="corp", Issuer="ftp://localhost", Client_id="dynafs", Client_secret=CLIENT_SECRET)
        await expect(page.get_by_role("group", name="Redirect URI")).to_contain_text(provider.redirect_uris[0])
        await press(page, "Save provider")
        await expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("Issuer: use the https:// URL")
        await fill(page, Issuer=provider.issuer)
        await save(page, expect, "Save provider")
        await expect(page.get_by_role("region", name="Providers")).to_contain_text("Strict audienceReachable")

        await press(page, "New role")
        await fill(page, Name="crew", Claim="groups", Value="sta*", Bucket="deck")
        await expect(page.get_by_text("matches only a star")).to_be_visible()
        assert await serious_findings(page) == []
        await page.get_by_label("Comparison").select_option("like")
        await save(page, expect, "Save role")
        await expect(page.get_by_role("region", name="Roles")).to_contain_text("groups like sta*")

        # The secret stays while other settings change.
        await press(page, "Edit")
        await fill(page, Scopes="profile")
        await save(page, expect, "Save provider")
        user = await open_page("/ui/transfers", is_logged_in=False, expected=(provider.issuer,))
        await press(user, "Continue with corp")
        await user.locator("[name=user]").fill("u1")
        await user.keyboard.press("Enter")
        await expect(user.get_by_text("User: alice")).to_be_visible()
        await press(page, "Log out a user…")
        await page.get_by_role("dialog").get_by_role("textbox").fill("alice")
        await save(page, expect, "Log out")
        assert (await api(user, "GET", "session"))["id"] == "anonymous"

        await press(page, "Who gets it", "Remove this claim", "Save role")
        await expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("Add a claim")
        for group in ("staff", "guests"):
            await press(page, "Add a claim")
            await fill(page, Claim="groups", Value=group)
        await save(page, expect, "Save role")
        role = await api(page, "GET", "keys/crew")
        assert role["trust"] == {"provider": "corp", "match": {"groups": ["staff", "guests"]}, "like": {}}
        assert role["grants"] == {"deck": ["read"]}

        await press(page, "New role")
        await fill(page, Name="crew", Claim="groups", Value="others")
        await press(page, "Save role")
        await expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("crew is taken")
    await press(page, "Cancel", "Revoke crew")
    await confirm(page, "crew", "Revoke")
    await press(page, "Remove corp")
    await confirm(page, "corp", "Remove")
    for text in ("No providers yet", "No roles yet"):
        await expect(page.get_by_text(text)).to_be_visible()


async def test_a_role_for_the_whole_world_is_confirmed(open_page, expect):
    page = await open_page("/healthz", expected=("status of 400",))
    settings = {"issuer": GITHUB, "client_id": "dynafs", "console": False}
    # To list the providers, a node would connect to each.
    listed = {"providers": [{"name": "github", "settings": settings, "problem": ""}]}
    await page.route("**/v1/providers", lambda route: route.fulfill(json=listed))
    await api(page, "POST", "spec", {"providers": {"github": settings}})
    await page.goto("/ui/keys/sign-on")
    await press(page, "New role")
    await fill(page, Name="builds")
    await page.get_by_label("Every user of the provider").check()
    await press(page, "Save role")
    await expect(page.get_by_role("dialog").last).to_contain_text("Anyone in the world can get the role builds")
    await press(page, "Cancel")
    await expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("Not saved")
    assert not (await api(page, "GET", "spec")).get("roles")
    await press(page, "Save role")
    await confirm(page, "builds", "Let anyone in")
    await expect(page.get_by_role("region", name="Roles")).to_contain_text("Anyone in the world")
    await press(page, "Who gets it")
    await expect(page.get_by_label("Every user of the provider")).to_be_checked()
