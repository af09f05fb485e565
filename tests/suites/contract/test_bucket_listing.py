"""The native listing of the buckets' names."""

import pytest

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def pages(user, **query):
    found, cursor = [], ""
    while cursor is not None:
        async with user.http.get("/v1/files", params={"prefix": "x-", "cursor": cursor, **query}) as response:
            page = await response.json()
        found.append((page["buckets"], page.get("prefixes", [])))
        cursor = page["cursor"]
    return found


async def test_a_delimiter_folds_the_buckets_that_a_key_may_read(deployment):
    admin = deployment.admin
    for name in ("x-a", "x-logs-a", "x-logs-b", "x-secret-a", "x-z"):
        await admin.client.make_bucket(name)
    assert await pages(admin, delimiter="-") == [(["x-a", "x-z"], ["x-logs-", "x-secret-"])]
    user = await deployment.user({name: ["read"] for name in ("x-a", "x-logs-a", "x-logs-b", "x-z")})
    assert await pages(user, delimiter="-", limit=1) == [(["x-a"], []), ([], ["x-logs-"]), (["x-z"], [])]
