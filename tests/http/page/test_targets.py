"""Targets of events, and a bucket's rules for them."""

import pytest

from tests.support.contract.receiver import receiver
from tests.support.page.bucket_rules import put, saved

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_a_target_is_defined_tested_used_and_removed(open_page, expect):
    page = await open_page("/ui/targets", expected=("400",), viewport={"width": 360, "height": 720})
    await expect(page.get_by_role("heading", name="Webhooks", exact=True)).to_be_visible()
    async with receiver() as hook:
        await page.get_by_role("button", name="New webhook").click()
        for label, text in (("Name", "app"), ("URL", f"{hook.url}?code=1"), ("Secret", "token")):
            await page.get_by_label(label, exact=True).fill(text)
        for button in ("Save webhook", "Edit", "Save webhook", "Send test event"):
            await page.get_by_role("button", name=button).click()
        await expect(page.get_by_text("app accepted a test event")).to_be_visible()
        [(request, _)] = hook.accepted
        assert (request.query_string, request.headers["Authorization"]) == ("code=1", "Bearer token")
    assert await page.evaluate("document.documentElement.scrollWidth") == 360

    await put(page, "noisy", {})
    await page.goto("/ui/buckets/noisy")
    await page.get_by_role("button", name="Edit Events").click()
    await page.get_by_role("button", name="Add rule").click()
    await expect(page.get_by_role("textbox", name="Webhook")).to_have_value("app")
    await page.get_by_label("Path suffix").fill(".jpg")
    await page.get_by_label("Deletes").uncheck()
    [rule] = await saved(page, expect, "noisy/notifications")
    assert rule == {"id": "rule-1", "target": "app", "events": ["s3:ObjectCreated:*"], "prefix": "", "suffix": ".jpg"}

    await page.get_by_role("link", name="Webhooks").click()
    await expect(page.get_by_text("Used by noisy")).to_be_visible()
    await page.get_by_role("button", name="Edit").click()
    await page.get_by_label("URL").fill(hook.url.replace("127.0.0.1", ("long" * 15 + ".") * 2 + "localhost"))
    await page.get_by_label("Send no token").check()
    await page.get_by_label("when the status of the cluster changes").check()
    await page.get_by_role("button", name="Save webhook").click()
    await expect(page.get_by_text("longlong")).to_be_in_viewport(ratio=1)
    await expect(page.get_by_text("longlong")).not_to_contain_text("/hook")
    await expect(page.get_by_text("Gets the status")).to_be_visible()
    await page.get_by_role("button", name="Remove app").click()
    await page.get_by_label("to confirm").fill("app")
    await page.get_by_role("button", name="Remove", exact=True).click()
    await expect(page.get_by_text("No webhooks yet")).to_be_visible()
