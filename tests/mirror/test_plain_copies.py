"""Encrypted files get plain copies only after a warning, and never with --require-encryption."""

import pytest
from aiohttp import web

from dynafs.cli.terminal import err
from tests.support.cli.in_process import dynafs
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
async def test_the_warning_precedes_the_first_plain_copy(here, there, bucket, monkeypatch, document):
    await here.create(bucket)
    await here.write(bucket, "a")
    steps = []

    async def watch(request, forward):
        if request.method == "PUT" and request.path.endswith("/k"):
            steps.append("copy")
        return await forward()

    async with link(here, encrypting(document)) as source, link(there, watch) as target:
        arguments = f"{source}/{bucket}", target
        assert "plain copies" in (await dynafs("mirror", *arguments, "--dry-run"))[2]
        monkeypatch.setattr(type(err), "warn", lambda _, text, **__: steps.append("plain copies" in text and "warning"))
        assert "plain copies" in notes(await mirror(*arguments))
        await mirror(*arguments)
    assert steps == ["warning", "copy"]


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
        first, second = [await mirror(f"{source}/{bucket}", target) for _ in range(2)]
    assert (taken, changes(second)) == ([""], {})
    for report in (first, second):
        assert ("BlockedEncryptionTypes" in notes(report), "plain copies" in notes(report)) == (True, False)
