"""Steps on the console's pages for keys and teams."""

import json

from tests.support.console import press


def allowing(bucket, action="s3:*"):
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    return json.dumps(
        {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Resource": resources}]}
    )


async def status(page, key_id, secret, path="", method="GET"):
    bearer = {"Authorization": f"Bearer {key_id}.{secret}"}
    return (await page.request.fetch(f"/v1/files{path}", method=method, headers=bearer)).status


async def take_secret(page):
    secret = await page.get_by_role("group", name="Secret access key").locator("code").inner_text()
    key_id = await page.get_by_role("group", name="Access key id").locator("code").inner_text()
    await press(page, "Done")
    return key_id, secret


async def confirm(page, button, name):
    await page.get_by_role("dialog").get_by_role("textbox").fill(name)
    await press(page, button)
