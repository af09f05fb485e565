"""The dialog for a new bucket warns of a name that S3 refuses."""

import pytest

from tests.support.console import api, press

pytestmark = pytest.mark.asyncio(loop_scope="session")


async def test_name_that_s3_refuses_gets_a_warning_and_is_allowed(open_page, expect):
    page = await open_page("/")
    await press(page, "New bucket")
    name, warning = page.get_by_role("dialog").get_by_role("textbox"), page.get_by_text("S3 refuses to create")
    for text, count in (("ab", 1), ("abc", 0), ("10.0.0.1", 1), ("", 0), ("Work_Files", 1)):
        await name.fill(text)
        await expect(warning).to_have_count(count)
    await press(page, "Make bucket")
    await page.wait_for_url("**/Work_Files/")
    await page.goto("/healthz")  # the folder would go on asking for its bucket
    await api(page, "DELETE", "buckets/Work_Files")
