"""A secret that is shown once reaches its user, whatever she presses and whatever becomes of the reply."""

import asyncio

import pytest

from tests.support.console import api, log_in_as, press
from tests.support.page.credentials import status, take_secret

pytestmark = pytest.mark.asyncio(loop_scope="session")

LOST = ("ERR_CONNECTION_RESET",)
ASKS_BEFORE_LEAVING = "() => !dispatchEvent(new Event('beforeunload', { cancelable: true }))"


async def intercept(page, pattern, answer):
    """Let `answer` handle the POST requests to some addresses."""
    await page.route(pattern, lambda route: answer(route) if route.request.method == "POST" else route.continue_())


async def lose_reply(route):
    await route.fetch()
    await route.abort("connectionreset")


async def try_to_dismiss(page, expect, text):
    for _ in range(3):
        await page.keyboard.press("Escape")
        await expect(page.get_by_role("dialog")).to_contain_text(text)
    await page.evaluate(
        "history.pushState(null, ''), history.back(), new Promise((done) => (onpopstate = () => done()))"
    )
    await expect(page.get_by_role("dialog")).to_be_visible()
    assert await page.evaluate(ASKS_BEFORE_LEAVING)


@pytest.mark.parametrize(
    ("opener", "submit"), [("New key", "Make key"), ("New account", "Make account"), ("New secret", "Replace secret")]
)
async def test_only_done_takes_a_secret_off_the_screen(open_page, expect, opener, submit):
    page = await open_page("/healthz")
    user = (await api(page, "POST", "keys", {}))["key"]["id"]
    await page.goto("/ui/keys" if opener == "New key" else f"/ui/credentials?key={user}")
    dialog, released = page.get_by_role("dialog"), asyncio.Event()

    async def hold(route):
        response = await route.fetch()
        await released.wait()
        await route.fulfill(response=response)

    await intercept(page, "**/v1/{keys,accounts,keys/*/secret}", hold)
    await press(page, opener)
    await expect(dialog).to_be_visible()
    assert not await page.evaluate(ASKS_BEFORE_LEAVING)
    await page.keyboard.press("Escape")
    await expect(dialog).to_have_count(0)
    await press(page, opener)
    if opener == "New key":
        await dialog.get_by_label("Name").fill("patient")
    await press(page, submit, "Cancel")
    await try_to_dismiss(page, expect, "Wait for the node's reply")
    released.set()
    await expect(dialog).to_contain_text("Secret access key")
    await try_to_dismiss(page, expect, "Press Done when you have saved it")
    assert await status(page, *await take_secret(page)) == 200
    await expect(dialog).to_have_count(0)
    assert not await page.evaluate(ASKS_BEFORE_LEAVING)


async def test_a_replaced_secret_is_shown_although_the_reply_is_lost(open_page, expect):
    # A page refreshes itself after a lost reply, which may fall between the end of one session and the next login.
    page = await open_page("/healthz", expected=(*LOST, "status of 401"))
    made = await api(page, "POST", "keys", {"id": "unlucky", "self_service": True})
    await intercept(page, "**/secret", lose_reply)
    await page.goto("/ui/credentials?key=unlucky")
    await press(page, "New secret", "Replace secret")
    await expect(page.get_by_role("dialog")).to_contain_text("No reply came. The secret may or may not have been")
    _, secret = await take_secret(page)
    assert [await status(page, "unlucky", one) for one in (made["secret"], secret)] == [401, 200]
    assert secret not in str(await api(page, "GET", "audit"))

    # Her own login with the new secret settles the doubt.
    await log_in_as(page, made | {"secret": secret})
    await page.goto("/ui/credentials")
    await press(page, "New secret", "Replace secret")
    await expect(page.get_by_role("dialog")).to_contain_text("Secret access key")
    await expect(page.get_by_role("dialog")).not_to_contain_text("may or may not")
    assert await status(page, *await take_secret(page)) == 200
    assert (await api(page, "GET", "session"))["id"] == "unlucky"


async def test_a_key_whose_reply_is_lost_may_exist_but_a_refused_one_does_not(open_page, expect):
    page = await open_page("/ui/keys", expected=(*LOST, "status of 400"))
    dialog = page.get_by_role("dialog")
    await press(page, "New key")
    await dialog.get_by_label("Name").fill("unheard")
    await dialog.get_by_label("Id (optional)").fill("token")
    await press(page, "Make key")
    await expect(dialog.get_by_role("alert")).to_contain_text("reserved")
    await expect(dialog).not_to_contain_text("may have been made")
    await dialog.get_by_label("Id (optional)").fill("")
    await intercept(page, "**/v1/keys", lose_reply)
    await press(page, "Make key")
    await expect(dialog.get_by_role("alert")).to_contain_text("No reply came. The key may have been made")
    await press(page, "Cancel")
    await expect(page.locator(".key", has_text="unheard")).to_be_visible()
