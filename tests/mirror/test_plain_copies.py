"""Encrypted files get plain copies only with --allow-loss encryption. No file does with --require-encryption."""

import pytest
from aiohttp import web

from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import AES, notes
from tests.support.mirror.sites import changes, link, mirror

pytestmark = shares_cluster

HEADER = "x-amz-server-side-encryption"
AMAZONS = AES.replace(
    b"</Rule>",
    b"<BucketKeyEnabled>true</BucketKeyEnabled>"
    b"<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule>",
)


def encrypting(document=None):
    """Show a bucket's default, or without one the file `k` as encrypted."""

    async def intercept(request, forward):
        if document and "encryption" in request.query:
            return web.Response(body=document)
        response = await forward()
        if request.path.endswith("/k"):
            response.headers[HEADER] = "AES256"
        return response

    return intercept


@pytest.mark.parametrize("document", [AMAZONS, None])
async def test_plain_copies_are_refused_unless_they_are_allowed(here, there, bucket, document):
    await here.create(bucket)
    for key in ("k", "plain"):
        await here.write(bucket, "a", key)
    async with link(here, encrypting(document)) as source:
        route = f"{source}/{bucket}", "there:", "--no-settings"
        for flags in (["--dry-run"], []):
            assert "--allow-loss encryption" in str((await mirror(*route, *flags, code=1))["errors"])
        assert [*await there.contents(bucket)] == ([] if document else ["plain"])
        assert "plain copies" in notes(await mirror(*route, "--allow-loss", "encryption"))
    assert await there.history(bucket) == "a"


@pytest.mark.parametrize("document", [AMAZONS, None])
async def test_required_encryption_refuses_a_plain_target(here, there, bucket, document):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "a")
    async with link(here, encrypting(document)) as source:
        report = await mirror(f"{source}/{bucket}", "there:", "--require-encryption", code=1)
    assert "no default encryption" in report["errors"][0]["message"]
    assert (await there.contents(bucket), await there.uploads(bucket)) == ({}, [])
    assert "Status" not in await there.s3.get_bucket_versioning(Bucket=bucket)


async def test_a_target_that_hides_its_default_is_asked_with_an_upload(here, there, bucket):
    await here.create(bucket)
    await here.write(bucket, "a")

    async def hiding(request, forward):
        if "encryption" in request.query:
            return web.Response(status=403)
        response = await forward()
        response.headers[HEADER] = "AES256"
        return response

    async with link(here, encrypting()) as source, link(there, hiding) as target:
        assert "plain copies" not in notes(await mirror(f"{source}/{bucket}", target, "--require-encryption"))
    assert (await there.history(bucket), await there.uploads(bucket)) == ("a", [])


@pytest.mark.parametrize("algorithm", [b"AES256", b"aws:kms"])
async def test_a_refused_default_is_offered_again_as_the_algorithm_alone(here, there, bucket, algorithm):
    await here.create(bucket)
    await here.write(bucket, "a")
    taken = []

    async def plain_aes_only(request, forward):
        if "encryption" not in request.query:
            return await forward()
        if request.method == "GET":
            return web.Response(body=AES) if taken else await forward()
        if b"AES256" not in (body := await request.read()) or b"Blocked" in body or b"BucketKey" in body:
            return web.Response(status=501)
        taken.append(await there.history(bucket))
        return web.Response()

    document = AMAZONS.replace(b"AES256", algorithm)
    async with link(here, encrypting(document)) as source, link(there, plain_aes_only) as target:
        first, second = [await mirror(f"{source}/{bucket}", target, code=1) for _ in range(2)]
    assert (taken, changes(second)) == ([""], {})
    for report in (first, second):
        assert ("BlockedEncryptionTypes" in notes(report), "plain copies" in notes(report)) == (True, False)
