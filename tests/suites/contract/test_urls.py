"""A URL that a node builds from a file's name leads to that file, also after a browser or a proxy normalizes it."""

import json
import re
from urllib.parse import quote, urljoin, urlsplit

import pytest
from aiohttp import ClientSession, FormData
from yarl import URL

from tests.support.contract.write_requests import native

pytestmark = pytest.mark.asyncio(loop_scope="module")
PATHS = ["a/../b", "../b", "./b", "a/./b", "a/..", "b/.", "/b", "a//b", "a/%2e%2e/b", "a\\..\\b", "b?c#d", "a/b/"]


def normalized(url: str) -> URL:
    """Resolve dot segments, even encoded ones, and backslashes like a browser; merge slashes like nginx."""
    parts = urlsplit(url)
    path = re.sub(r"[/\\]+", "/", re.sub("(?i)%2e", ".", parts.path))
    return URL.build(path=urljoin("/", path), query_string=parts.query, encoded=True)


@pytest.mark.parametrize("path", PATHS)
async def test_native_urls(deployment, path) -> None:
    http, bucket = deployment.admin.http, await deployment.bucket("keep-both")
    exact = URL(f"/v1/files/{bucket}/{quote(path, safe='')}", encoded=True)
    async with http.put(exact, data=b"first") as response:
        location = response.headers["Location"]
    link = json.loads(await native(http.post("/v1/signed-urls", json={"bucket": bucket, "path": path, "lasts_s": 600})))
    assert await native(http.get(normalized(location))) == b"first"
    async with ClientSession(deployment.url) as visitor:
        assert await native(visitor.get(normalized(link["url"]))) == b"first"

    await native(http.put(exact, data=b"second"))
    siblings = json.loads(await native(http.get(exact)))["versions"]
    assert {await native(http.get(normalized(one["url"]))) for one in siblings} == {b"first", b"second"}


async def test_s3_locations(deployment) -> None:
    bucket = await deployment.bucket()
    await deployment.admin.s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    async with ClientSession(deployment.s3_url) as visitor:
        for path in PATHS:
            form = FormData({"key": path})
            form.add_field("file", path.encode(), filename="file")
            async with visitor.post(f"/{bucket}", data=form) as response:
                location = response.headers["Location"]
            async with visitor.get(normalized(location)) as response:
                assert await response.text() == path
