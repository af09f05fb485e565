"""Live requests and the busiest names, in Activity."""

from urllib.parse import quote

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="session")

ODD, SHOWN = (
    "<img src=x onerror=alert(1)>\x1b[2J\n\n\u202e\u2028",
    r"<img src=x onerror=alert(1)>\x1b[2J\n\n\u202e\u2028",
)


async def test_requests_of_other_nodes_are_shown_as_text_filtered_and_ranked(open_page, expect, nodes, store):
    page = await open_page("/ui/activity", expected=("status of 400",))
    await store(page, f"traced/{quote(ODD)}", "four")
    wanted = {"name": "<b>app</b>", "grants": {"traced": ["read"]}}
    made = await (await page.request.post("/v1/keys", data=wanted, headers={"X-Dynafs-Console": "1"})).json()
    headers = {"Authorization": f"Bearer {made['key']['id']}.{made['secret']}"}
    status, rows = page.locator(".trace > [role=status]"), page.locator(".trace tbody tr")

    async def read_and_try_to_delete():
        await expect(status).to_contain_text("Tracing n1, n2, n3")
        await page.evaluate("fetch('/v1/cluster', {headers: {'X-Dynafs-Console': '1'}})")
        for method in ("GET", "DELETE"):
            await page.request.fetch(f"{nodes.url('n2')}/v1/files/traced/{quote(ODD)}", method=method, headers=headers)

    await page.get_by_role("link", name="Live requests").click()
    await read_and_try_to_delete()
    await expect(rows.locator("summary")).to_have_text([f"traced/{SHOWN}"] * 2)
    await expect(rows.first.locator("td")).to_contain_text(["n2", "<b>app</b>", "127.0.0.1", "DeleteObject", "403"])
    await page.set_viewport_size({"width": 390, "height": 900})
    for text in ("DeleteObject", "traced/", "403"):
        await expect(rows.first.locator("td", has_text=text).first).to_be_in_viewport(ratio=0.99)

    await page.get_by_role("link", name="Top", exact=True).click()
    await read_and_try_to_delete()
    await expect(page.get_by_role("table", name="Buckets").locator("td")).to_contain_text(["traced", "2"])
    await page.get_by_role("link", name="<b>app</b>").click()
    await expect(page.get_by_label("Key (id or name)")).to_have_value(made["key"]["id"])
    await page.get_by_label("Errors only").click()
    await read_and_try_to_delete()
    await expect(rows).to_contain_text(["DeleteObject"])
    await expect(rows).to_have_count(1)

    await page.get_by_label("Client address").fill("<i>")
    await page.keyboard.press("Enter")
    await expect(status).to_contain_text("use an IP address")
    await page.request.delete(f"/v1/keys/{made['key']['id']}", headers={"X-Dynafs-Console": "1"})
