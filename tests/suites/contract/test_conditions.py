"""Conditions of policies see the same request on every route."""

import pytest
import pytest_asyncio
from aiohttp import ClientSession

from tests.support.contract.deployment import deploy
from tests.support.contract.policies import bucket_policy, refused, statement
from tests.support.contract.write_requests import WITH_CONTENTS, Attempt, copy, fast_path, native, s3, s3_post
from tests.support.history import moment

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def deployment(tmp_path_factory):
    """Return one node, for which the tests are a trusted proxy."""
    async with deploy(tmp_path_factory.mktemp("conditions"), 1, trusted_proxies=("127.0.0.1",)) as running:
        yield running


@pytest_asyncio.fixture(loop_scope="module")
async def one(deployment):
    """Return a write of an existing file in a new bucket."""
    bucket = await deployment.versioned_bucket()
    await deployment.admin.client.put(bucket, "file", b"old")
    return Attempt(deployment, deployment.admin, bucket, bucket, "file", b"new", {})


def denying(one: Attempt, action: str, **condition: dict):
    """Deny everyone an action on the file."""
    return bucket_policy(one.deployment, one.bucket, statement("Deny", action, f"{one.bucket}/file*", **condition))


@pytest.mark.parametrize(("condition", "headers"), [
    ({"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}, {"X-Forwarded-For": "192.0.2.1"}),
    ({"Bool": {"aws:SecureTransport": "false"}}, {"X-Forwarded-Proto": "https"}),
    ({"StringNotLike": {"aws:Referer": "https://example.com/*"}}, {"Referer": "https://example.com/page"}),
    ({"StringNotEquals": {"aws:UserAgent": "backup"}}, {"User-Agent": "backup"}),
])  # fmt: skip
async def test_links_and_fast_paths_describe_their_client(one, condition, headers) -> None:
    async with denying(one, "s3:*", **condition), ClientSession() as browser:
        signed = await one.user.http.post("/v1/signed-urls", json={"bucket": one.bucket, "path": "file", "lasts_s": 99})
        presigned = one.user.s3.boto.generate_presigned_url("get_object", one.named)
        for link in (presigned, one.deployment.url + (await signed.json())["url"]):
            for sent, status in (headers, 200), ({}, 403):
                async with browser.get(link, headers=sent) as response:
                    assert response.status == status
        for method, data in ("GET", b""), ("PUT", b"new"):
            await fast_path(one.deployment, one.user, method, one.url, headers, data)
            await refused(fast_path(one.deployment, one.user, method, one.url, data=data))


async def test_listings(one) -> None:
    rules = (
        statement("Deny", "s3:ListBucket*", one.bucket, StringNotEquals={"s3:delimiter": "/"}),
        statement("Deny", "s3:ListBucket*", one.bucket, NumericGreaterThanIfExists={"s3:max-keys": "10"}),
    )
    async with bucket_policy(one.deployment, one.bucket, *rules):
        for delimiter, limit, is_allowed in ("/", 10, True), ("/", 11, False), ("", 10, False):
            query = {"delimiter": delimiter, "limit": limit}
            for request in (
                *(
                    native(one.user.http.get(f"/v1/{what}/{one.bucket}", params=query))
                    for what in ("files", "versions")
                ),
                s3(one.user.s3.list_objects_v2(Bucket=one.bucket, Delimiter=delimiter, MaxKeys=limit)),
            ):
                await (request if is_allowed else refused(request))


async def test_writes_can_be_required_to_be_conditional(one) -> None:
    async with denying(one, "s3:PutObject", Null={"s3:if-none-match": "true"}):
        for write in WITH_CONTENTS:
            await refused(write(one._replace(headers={"If-None-Match": '"0123"'})))
            await write(one._replace(path=f"file-{write.__name__}", headers={"If-None-Match": "*"}))


async def test_tags_of_the_version_that_is_read(one) -> None:
    http, client, bucket = one.user.http, one.user.s3, one.bucket
    secret = (await client.put_object(**one.named, Tagging="Class=secret", Metadata={"hint": "clue"}))["VersionId"]
    then = await moment()
    async with denying(one, "s3:GetObject*", StringEquals={"s3:ExistingObjectTag/Class": "secret"}):
        await refused(fast_path(one.deployment, one.user, "GET", one.url))
        await refused(s3(client.get_object(**one.named)))
        for listing in (f"files/{bucket}", f"files/{bucket}?at=0s", f"versions/{bucket}"):
            assert b"clue" not in await native(http.get(f"/v1/{listing}"))
        await client.put_object(**one.named, Body=b"open")
        assert await native(http.get(one.url)) == b"open"
        for url in (one.url, f"/v1/metadata/{bucket}/file", f"/v1/archives/{bucket}"):
            await refused(native(http.get(url, params={"at": then})))
        await refused(s3(client.copy_object(**one.named, CopySource={**one.named, "VersionId": secret})))
        assert not (await one.user.client.restore(bucket, at=then)).is_complete
    assert b"clue" in await native(http.get(f"/v1/versions/{bucket}"))


async def test_tags_of_a_sibling(one) -> None:
    one = one._replace(bucket=await one.deployment.bucket("keep-both"))
    await one.user.s3.put_object(**one.named, Tagging="class=secret")
    secret = (await one.user.client.stat(one.bucket, one.path)).version
    await one.user.client.put(one.bucket, one.path, b"open")
    async with denying(one, "s3:GetObject", StringEquals={"s3:ExistingObjectTag/class": "secret"}):
        await refused(native(one.user.http.get(one.url, params={"version": secret})))


async def test_required_fields_count_only_where_they_are_stored(one) -> None:
    client, http = one.user.s3, one.user.http
    for key, given, directive in (
        ("s3:RequestObjectTag/team", {"Tagging": "team=a"}, "TaggingDirective"),
        ("s3:x-amz-meta-team", {"Metadata": {"team": "a"}}, "MetadataDirective"),
    ):
        async with denying(one, "s3:PutObject", StringNotEquals={key: "a"}):
            await refused(s3(client.create_multipart_upload(**one.named)))
            await refused(native(http.put(one.url, headers={"X-Amz-Tagging": "team=a"})))
            target = {"Bucket": one.bucket, "Key": "file-2", "CopySource": one.named, **given}
            await refused(s3(client.copy_object(**target)))
            await client.copy_object(**target, **{directive: "REPLACE"})
            upload = {**one.named, "UploadId": (await client.create_multipart_upload(**one.named, **given))["UploadId"]}
            part = {"PartNumber": 1, "ETag": (await client.upload_part(**upload, PartNumber=1, Body=b"a"))["ETag"]}
            await client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
            if "Metadata" in given:
                await one.user.client.put(one.bucket, one.path, b"", metadata={"team": "a"})


async def test_a_forbidden_tag_cannot_be_set(one) -> None:
    client = one.user.s3
    await client.put_object(Bucket=one.bucket, Key="tagged", Tagging="open=yes")
    tags = {"tagging": "<Tagging><TagSet><Tag><Key>open</Key><Value>yes</Value></Tag></TagSet></Tagging>"}
    async with denying(one, "s3:PutObjectTagging", StringEquals={"s3:RequestObjectTag/open": "yes"}):
        await client.put_object(**one.named, Tagging="open=no")
        await refused(s3(client.put_object(**one.named, Tagging="open=%79es")))
        await refused(s3(client.put_object_tagging(**one.named, Tagging={"TagSet": [{"Key": "open", "Value": "yes"}]})))
        await refused(s3_post(one._replace(headers=tags)))
        await refused(s3(client.copy_object(**one.named, CopySource=f"{one.bucket}/tagged")))
        names = {"from_bucket": one.bucket, "from_path": "tagged", "to_bucket": one.bucket, "to_path": one.path}
        await refused(native(one.user.http.post("/v1/copies", json=names)))


async def test_copy_source(one) -> None:
    async with denying(one, "s3:PutObject", StringEquals={"s3:x-amz-copy-source": f"{one.bucket}/source"}):
        await refused(copy(one))
        await refused(s3(one.user.s3.copy_object(**one.named, CopySource=f"/{one.bucket}/source")))
        await one.user.s3.put_object(**one.named)


async def test_locks(one) -> None:
    client, until = one.user.s3, "2100-01-01T00:00:00Z"
    await client.put_object_lock_configuration(
        Bucket=one.bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
    )
    async with denying(one, "s3:PutObjectRetention", StringNotEquals={"s3:object-lock-mode": "GOVERNANCE"}):
        for mode in ("COMPLIANCE", "GOVERNANCE"):
            body = {"retention": {"mode": mode.lower(), "until_unix_ms": 5 * 10**12}}
            for request in (
                s3(client.put_object(**one.named, ObjectLockMode=mode, ObjectLockRetainUntilDate=until)),
                s3(client.put_object_retention(**one.named, Retention={"Mode": mode, "RetainUntilDate": until})),
                native(one.user.http.put(f"/v1/retention/{one.bucket}/file", json=body)),
            ):
                await (request if mode == "GOVERNANCE" else refused(request))
