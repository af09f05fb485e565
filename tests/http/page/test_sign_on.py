"""Chromium logs in through a real OpenID Connect provider."""

import pytest

from tests.support.page.sign_on import provider, sign_on

__all__ = ["provider"]
pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_a_user_lands_in_the_home_folder(provider, open_page, store, expect):
    admin = await open_page("/ui/keys")
    await expect(admin.get_by_text("Role for users of provider default with groups = staff")).to_be_visible()
    await store(admin, "people/alice/welcome.txt", "hello")
    await store(admin, "people/bob/diary.txt", "private")
    page = await open_page(is_logged_in=False, expected=(provider.issuer,))
    with provider:
        await sign_on(page, "u1")
        await expect(page.get_by_text("welcome.txt")).to_be_visible()
    await expect(page).to_have_url("/ui/files/people/alice/")
    await expect(page.get_by_text("User: alice")).to_be_visible()
    upload = {"name": "mine.txt", "mimeType": "text/plain", "buffer": b"mine"}
    async with page.expect_file_chooser() as chooser:
        await page.get_by_role("button", name="Upload", exact=True).click()
    await (await chooser.value).set_files(upload)
    await expect(page.get_by_role("row").filter(has_text="mine.txt")).to_be_visible()
    assert (await page.request.get("/v1/files/people/bob/diary.txt")).status == 403
    await page.get_by_role("button", name="Log out").click()
    await expect(page.get_by_role("button", name="Use single sign-on")).to_be_visible()


async def test_the_login_page_says_why_a_user_is_refused(provider, open_page, expect):
    page = await open_page(is_logged_in=False, expected=(provider.issuer, "403"))
    with provider:
        await sign_on(page, "nobody")
        await expect(page.get_by_role("alert")).to_contain_text("access_denied")
        await sign_on(page, "u2")
        await expect(page.get_by_role("alert")).to_contain_text("No role matches this user")


async def test_a_key_logs_in_while_the_provider_is_down(provider, open_page, expect, token):
    page = await open_page(is_logged_in=False, expected=("503",))
    await page.get_by_role("button", name="Use single sign-on").click()
    await expect(page.get_by_role("alert")).to_contain_text("The provider failed")
    await page.get_by_label("Access key").fill("token")
    await page.get_by_label("Secret").fill(token)
    await page.keyboard.press("Enter")
    await expect(page.get_by_role("button", name="Log out")).to_be_visible()
