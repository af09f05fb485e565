"""A folder is shared in the console, and a browser without a login visits the link."""

import re
import zipfile

import pytest

from dynafs.api.keys import UrlToSign
from dynafs.client import DynafsClient
from tests.support.console import press, serious_findings
from tests.support.page.watching import Watch
from tests.support.ports import free_port
from tests.support.reverse_proxies import below_a_path, running
from tests.support.waiting import until

pytestmark = pytest.mark.asyncio(loop_scope="session")

PHONE = {"viewport": {"width": 375, "height": 667}, "has_touch": True}
HOSTILE = "<img src=x onerror=alert(1)> #?%.html"
SITE = "server { listen 127.0.0.1:%d; access_log access.log; %s }"


async def saved(page, name):
    async with page.expect_download() as started:
        await page.get_by_role("link", name=name).click()
    found = await started.value
    return found.suggested_filename, await found.path()


async def send(page, *files):
    async with page.expect_file_chooser() as chooser:
        await press(page, "Choose files")
    await (await chooser.value).set_files(
        [{"name": name, "mimeType": "text/plain", "buffer": data} for name, data in files]
    )


async def made_link(page):
    await press(page, "Make a link")
    link = await page.get_by_role("dialog").locator("code").inner_text()
    assert re.search(r"until \w+ \d+, \d{4}", await page.get_by_role("dialog").inner_text())
    await press(page, "Done")
    return link


async def test_a_visitor_browses_and_downloads_until_the_link_is_revoked(open_page, nodes, token, expect):
    async with DynafsClient(nodes.url("n1"), token) as admin:
        for path in ("trip/plan.txt", f"trip/day #1/{HOSTILE}", "private.txt"):
            await admin.put("handed-out", path, b"<script>alert(1)</script>")
    console = await open_page("/ui/files/handed-out/trip/")
    await press(console, "Share")
    page = await open_page(await made_link(console), is_logged_in=False, expected=("401",), **PHONE)

    await expect(page.get_by_role("listitem")).to_have_text([re.compile("^day #1/"), re.compile("^plan.txt")])
    assert await serious_findings(page) == []
    name, path = await saved(page, "Download all as ZIP")
    with zipfile.ZipFile(path) as archive:
        assert (name, archive.namelist()) == ("trip.zip", [f"day #1/{HOSTILE}", "plan.txt"])
    await page.get_by_role("link", name="day #1/").tap()
    await expect(page.get_by_role("heading")).to_have_text("trip / day #1")
    await page.reload()
    assert (await saved(page, HOSTILE))[1].read_bytes() == b"<script>alert(1)</script>"
    assert await page.evaluate("[document.cookie, document.documentElement.scrollWidth]") == ["", 375]
    await page.get_by_role("link", name="trip").tap()
    await expect(page.get_by_role("link", name="plan.txt")).to_be_visible()

    await press(console, "Share", "Revoke")
    await expect(console.get_by_role("button", name="Revoke")).to_have_count(0)
    await page.get_by_role("link", name="plan.txt").tap()
    await expect(page.get_by_role("heading")).to_have_text("This link does not work")
    await page.go_back()
    await page.reload()
    await expect(page.get_by_role("alert")).to_contain_text("was revoked")


async def test_a_visitor_adds_files_and_sees_which_have_failed(open_page, nodes, token, expect):
    async with DynafsClient(nodes.url("n1"), token) as admin:
        await admin.put("handed-in", "inbox/cv.txt", b"first")
        console = await open_page("/ui/files/handed-in/inbox/")
        await press(console, "Share")
        await console.get_by_role("radio", name="Upload").check()
        await console.get_by_label("The link works for").select_option(label="a year")
        await made_link(console)
        assert [(one.kind, one.upload_bytes) for one in await admin.links("handed-in")] == [("upload", 1 << 30)]

        link = await admin.create_link("handed-in", "inbox/", upload_bytes=10)
        page = await open_page(link.url, is_logged_in=False, **PHONE)
        await send(page, ("cv.txt", b"second"), ("large.txt", b"12345"), ("b #1.txt", b"1234"))
        await expect(page.get_by_role("listitem")).to_contain_text(["Sent", "Not sent. It has 5 B", "Sent"])
        await expect(page.get_by_text("There is room for 0 B.", exact=False)).to_be_visible()
        assert await serious_findings(page) == []
        found = {one.path: await admin.get("handed-in", one.path) async for one in admin.list("handed-in")}
        assert list(found.values()) == [b"1234", b"second", b"first"]
        assert found["inbox/cv.txt"] == b"first"


async def test_links_work_below_a_path_and_their_secrets_stay_out_of_the_proxys_log(
    browser, nodes, token, expect, tmp_path
):
    port = free_port()
    root = f"http://127.0.0.1:{port}/minio"
    site = SITE % (port, below_a_path(nodes.url("n1"), is_normalizing=True))
    async with (
        running("nginx", site, tmp_path / "nginx", [port]),
        DynafsClient(nodes.url("n1"), token) as admin,
        await browser.new_context() as context,
    ):
        await admin.put("proxied", "a", b"a")
        links = [await admin.create_link("proxied", upload_bytes=size) for size in (9, 0)]
        adding, reading = [await context.new_page() for _ in links]
        watches = [Watch(adding, root), Watch(reading, root)]
        await adding.goto(root + links[0].url)
        await send(adding, ("b.txt", b"b"))
        await expect(adding.get_by_text("Sent", exact=True)).to_be_visible()
        await reading.goto(root + links[1].url)
        assert (await saved(reading, "b.txt"))[1].read_bytes() == b"b"
        assert [one["path"] for one in await context.cookies()] == [f"/minio/share/{links[1].id}"]
        assert [one.problems for one in watches] == [[], []]

        async def complete_log():
            text = (tmp_path / "nginx/access.log").read_text()
            return f"GET /minio/share/{links[1].id}/files/b.txt" in text and text

        log = await until(complete_log)
    assert not [one.id for one in links if one.url.partition("#")[2] in log]


async def test_the_recipient_of_an_expired_link_to_an_object_reads_a_sentence(open_page, nodes, token, expect):
    async with DynafsClient(nodes.url("n1"), token) as admin:
        signed = await admin.sign_url(UrlToSign(bucket="handed-out", path="a"))
    expired = re.sub(r"expires=\d+", "expires=1000", signed.url)
    page = await open_page(expired, is_logged_in=False, is_orderly=False, expected=("401",))
    await expect(page.get_by_text("This link has expired; ask for a new one.")).to_be_visible()
