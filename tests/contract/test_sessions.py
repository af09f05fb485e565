"""Temporary credentials work wherever a key does, and never exceed or outlive their parent."""

import asyncio
import re

import pytest
import pytest_asyncio
from aiohttp import ClientSession, DummyCookieJar, FormData
from botocore.exceptions import ClientError

from tests.contract.policies import document, statement
from tests.contract.sessions import assume, boto

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def browser():
    async with ClientSession(cookie_jar=DummyCookieJar()) as opened:
        yield opened


@pytest_asyncio.fixture(loop_scope="module")
async def bucket(deployment) -> str:
    name = await deployment.bucket()
    for path in ("in/file", "out/file"):
        await deployment.admin.client.put(name, path, b"contents")
    return name


async def outcome(request) -> str:
    """Return "ok", or the error code of an awaitable of boto3 or aiohttp."""
    try:
        response = await request
    except ClientError as error:
        return error.response["Error"]["Code"]
    if not hasattr(response, "status"):
        return "ok"
    text = await response.text()
    return "ok" if response.ok else re.search(r'(?:<Code>|"code":")(\w+)', text)[1]


async def over_s3(deployment, browser, session, bucket: str, path: str = "in/file") -> set[str]:
    """Return the outcomes of headers, presigned URLs and forms, in both versions of signatures."""
    found, named = set(), {"Bucket": bucket, "Key": path}
    for version in ("s3", "s3v4"):
        s3 = boto("s3", deployment.s3_url, *session, signature_version=version)
        post = s3.generate_presigned_post(**named)
        form = FormData(post["fields"])
        form.add_field("file", b"new", filename="file")
        found.add(await outcome(asyncio.to_thread(s3.put_object, **named, Body=b"new")))
        found.add(await outcome(browser.get(s3.generate_presigned_url("get_object", named))))
        found.add(await outcome(browser.post(post["url"], data=form)))
    return found


async def native_ways(deployment, browser, session, bucket: str):
    """Return a function that gives the outcomes of a bearer token, and of a link and a cookie made with it."""
    wanted = {"bucket": bucket, "path": "in/file", "lasts_s": 86400}
    link = await (await browser.post(f"{deployment.url}/v1/signed-urls", json=wanted, headers=session.bearer)).json()
    key_id, _, secret = session.token.partition(".")
    async with browser.post(f"{deployment.url}/v1/session", json={"id": key_id, "secret": secret}) as login:
        cookie = {"Cookie": login.headers["Set-Cookie"].partition(";")[0]}
        assert link["expires_unix_ms"] == (await login.json())["expires_unix_ms"]

    async def outcomes(path: str = "in/file", url: str = deployment.url) -> set[str]:
        ways = [(f"/v1/files/{bucket}/{path}", one) for one in (session.bearer, cookie)]
        ways += [(link["url"], {})] if path == "in/file" else []
        return {await outcome(browser.get(url + target, headers=headers)) for target, headers in ways}

    return outcomes


async def test_a_session_has_what_both_its_policy_and_its_parent_allow(deployment, browser, bucket) -> None:
    parent, other = await deployment.user({bucket: ["admin"]}), await deployment.bucket()
    session = await assume(deployment, parent, document(statement("Allow", "s3:*", "*/in/*")))
    native = await native_ways(deployment, browser, session, bucket)
    assert await over_s3(deployment, browser, session, bucket) == await native() == {"ok"}
    assert await native(url=deployment.cluster.url("n3")) == {"ok"}
    assert await over_s3(deployment, browser, session, bucket, "out/file") == {"AccessDenied"}
    assert await over_s3(deployment, browser, session, other) == {"AccessDenied"}
    assert await native("out/file") == {"forbidden"}

    await deployment.admin.client.set_key_policy(parent.key_id, document(statement("Deny", "s3:*", "*/in/file")))
    assert await over_s3(deployment, browser, session, bucket) == {"AccessDenied"}
    assert await native() == {"forbidden"}
