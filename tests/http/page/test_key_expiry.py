"""Disabling and enabling keys, and changing when they expire."""

from datetime import datetime

import pytest

from tests.support.console import ODD, ODD_SHOWN, api, log_in_as, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_a_key_is_disabled_and_enabled(open_page, expect):
    page = await open_page("/healthz", timezone_id="Asia/Kolkata")
    made = await api(page, "POST", "keys", {"name": ODD})
    address = f"keys/{made['key']['id']}"

    async def status():
        bearer = {"Authorization": f"Bearer {made['key']['id']}.{made['secret']}"}
        return (await page.request.get("/v1/files", headers=bearer)).status

    await page.goto("/ui/keys")
    row, dialog = page.locator(".key", has_text=ODD_SHOWN), page.get_by_role("dialog")
    await press(page, f"Disable {ODD_SHOWN}", "Disable")
    await expect(row).to_contain_text("Disabled")
    assert await status() == 401
    await press(page, f"Enable {ODD_SHOWN}")
    await expect(row).to_contain_text("Never expires")
    assert await status() == 200

    # as earlier releases disabled a key
    await api(page, "POST", f"{address}/expire", {"expires_unix_ms": 1})
    await page.reload()
    await expect(row).to_contain_text("Disabled")
    await press(page, f"Enable {ODD_SHOWN}")
    await dialog.get_by_role("combobox").select_option("at a time…")
    await dialog.locator("input").fill("2001-01-01T12:00")
    await press(page, "Enable")
    await expect(dialog).to_contain_text("Choose a time in the future")
    await dialog.locator("input").fill("2099-01-01T12:00")
    await press(page, "Enable")
    await expect(row).to_contain_text("Expires Jan 1, 2099")
    expiry = datetime.fromisoformat("2099-01-01T12:00+05:30")
    assert (await api(page, "GET", address))["expires_unix_ms"] == expiry.timestamp() * 1000
    assert await status() == 200

    await press(page, f"Expiry of {ODD_SHOWN}")
    await dialog.get_by_role("combobox").select_option("never")
    await press(page, "Save")
    await expect(row).to_contain_text("Never expires")
    await press(page, f"Expiry of {ODD_SHOWN}")
    await api(page, "POST", f"{address}/expire", {"expires_unix_ms": 1})
    await press(page, "Save")
    await expect(dialog).to_contain_text("someone else has changed this key")
    assert await status() == 401


async def test_ending_ones_own_key_takes_a_warning(open_page, expect):
    page = await open_page("/healthz", expected=("status of 401",))
    await log_in_as(page, await api(page, "POST", "keys", {"name": "myself", "rights": ["operate"]}))
    await page.goto("/ui/keys")
    dialog = page.get_by_role("dialog")
    for button in ("Expiry of", "Revoke", "Disable"):
        await press(page, f"{button} myself")
        await expect(dialog).to_contain_text("You are logged in with this key")
        await press(page, "Cancel")
    await press(page, "Disable myself")
    await dialog.get_by_label("Type myself").fill("myself")
    await press(page, "Disable")
    await expect(page.get_by_label("Secret key")).to_be_visible()
