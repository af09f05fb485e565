"""Erasure-coded files through every API, with all nodes and with one down."""

import asyncio
import io
import json
import random
import zipfile

import pytest
import pytest_asyncio

from tests.suites.contract.writers import S3_PART_SIZE_BYTES, WRITERS, by_s3_multipart
from tests.support.coding import convert, pieces, turn_code_off, turn_code_on
from tests.support.contract.deployment import deploy
from tests.support.contract.programs import filesystem
from tests.support.s3.servers import refusal
from tests.support.waiting import until_equal

pytestmark = pytest.mark.asyncio(loop_scope="module")

KIB, MIB = 1 << 10, 1 << 20
#: {(chunk size, file size): coded chunks}
SHAPES = {
    (256 * KIB, 600 * KIB): 0,
    (512 * KIB, MIB + 1): 2,
    (MIB, 512 * KIB - 1): 0,
    (MIB, 512 * KIB): 1,
    (MIB, 512 * KIB + 1): 1,
    (MIB, 2 * MIB - 3): 2,
    (4 * MIB, 7 * MIB + 5): 2,
    (16 * MIB, 16 * MIB + 2): 1,
}


def noise(seed, size_bytes):
    return random.Random(str(seed)).randbytes(size_bytes)


async def write_by_all(one, bucket, file):
    """Return {path: bytes}. Each writer has its own bytes, or it would find the chunks of the others."""
    written = {}
    for name, write in WRITERS.items():
        data = written[f"{name}/{file.name}"] = noise((bucket, file.name, name.split("copy-of-")[-1]), MIB + 77)
        file.write_bytes(data)
        await write(one, bucket, f"{name}/{file.name}", file)
    return written


async def check_by_all(one, bucket, written):
    async with one.admin.http.get(f"/v1/archives/{bucket}") as answer:
        archive = zipfile.ZipFile(io.BytesIO(await answer.read()))
    for path, data in written.items():
        found = {
            "archive": archive.read(path),
            "client": await one.admin.client.get(bucket, path),
            "s3": (await one.admin.s3.get_object(Bucket=bucket, Key=path))["Body"],
            "fsspec": await asyncio.to_thread(filesystem(one).cat_file, f"{bucket}/{path}"),
        }
        assert [reader for reader, read in found.items() if read != data] == [], path


@pytest_asyncio.fixture(scope="module", loop_scope="module", params=["all up", "one down"])
async def coded(request, tmp_path_factory):
    """Return a deployment, and {shape: bucket whose "file" was coded while all nodes were up}."""
    async with deploy(tmp_path_factory.mktemp("coded")) as one:
        await turn_code_on(one.cluster)
        buckets, fragments = {}, 0
        for shape, count in SHAPES.items():
            buckets[shape] = await one.bucket(chunk_size_bytes=shape[0])
            await one.admin.client.put(buckets[shape], "file", noise(shape, shape[1]))
            fragments += 6 * count
            assert await pieces(one.cluster) == (fragments, 0), shape
        if request.param == "one down":
            await one.cluster.stop("n3")
        yield one, buckets


@pytest.mark.parametrize("kind", ["strong", "available"])
async def test_every_writer_against_every_reader(coded, kind, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    one, _ = coded
    bucket, before = await one.bucket(kind, MIB), await pieces(one.cluster)
    await check_by_all(one, bucket, await write_by_all(one, bucket, tmp_path / "a.txt"))
    if "n3" in one.cluster.nodes:
        fragments, whole = await pieces(one.cluster)
        assert (fragments > before[0], whole) == (True, 0)


@pytest.mark.parametrize("shape", SHAPES, ids=str)
async def test_ranges_at_the_borders_of_quarters_slices_and_chunks(coded, shape):
    (one, buckets), (chunk, size) = coded, shape
    data, borders = noise(shape, size), {size, min(MIB, size)}
    for start in range(0, size, chunk):
        borders |= {min(start + number * -(-min(chunk, size - start) // 4), size) for number in range(1, 5)}
    for border in sorted(borders):
        for start, stop in [(border - 1, border), (min(border, size - 1), border + 1), (border - 9, border + 70_000)]:
            wanted = f"bytes={start}-{stop - 1}"
            async with one.admin.http.get(f"/v1/files/{buckets[shape]}/file", headers={"Range": wanted}) as answer:
                assert (answer.status, await answer.read() == data[start:stop]) == (206, True), wanted
        answer = await one.admin.s3.get_object(Bucket=buckets[shape], Key="file", Range=wanted)
        assert answer["Body"] == data[start:stop], wanted
    await check_by_all(one, buckets[shape], {"file": data})


async def test_multipart_uploads_copies_and_ranged_part_copies(tmp_path):
    """Each request has its own source, because the first copy during an outage leaves whole chunks."""
    async with deploy(tmp_path) as one:
        await turn_code_on(one.cluster)
        s3, bucket, file = one.admin.s3, await one.bucket(chunk_size_bytes=MIB), tmp_path / "file"
        data = {name: noise(name, 7 * MIB + 3) for name in ("parts", "whole")}
        for name, body in data.items():
            file.write_bytes(body)
            await by_s3_multipart(one, bucket, name, file)
        for path in ("up", "down"):
            if path == "down":
                await one.cluster.stop("n3")
            upload, parts = {"Bucket": bucket, "Key": path}, []
            upload["UploadId"] = (await s3.create_multipart_upload(**upload))["UploadId"]
            ranges = [(256 * KIB - 1, S3_PART_SIZE_BYTES + 768 * KIB), (6 * MIB, 7 * MIB + 1)]
            for number, (start, stop) in enumerate(ranges, 1):
                source = {"CopySource": f"{bucket}/parts", "CopySourceRange": f"bytes={start}-{stop - 1}"}
                copied = await s3.upload_part_copy(**upload, **source, PartNumber=number)
                parts.append({"PartNumber": number, "ETag": copied["CopyPartResult"]["ETag"]})
            await s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
            await s3.copy_object(Bucket=bucket, Key=f"{path}-copy", CopySource=f"{bucket}/whole")
            joined = b"".join(data["parts"][start:stop] for start, stop in ranges)
            await check_by_all(one, bucket, {path: joined, f"{path}-copy": data["whole"]})
            assert (await pieces(one.cluster))[1] == (0 if path == "up" else 2 * (7 + 7))


async def test_conversion_changes_no_etag_version_or_lock(tmp_path):
    async with deploy(tmp_path) as one:
        s3, key = one.admin.s3, {"Bucket": "locked", "Key": "file"}
        await s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": "2099-01-01T00:00:00Z"}
        old = await s3.put_object(**key, Body=noise(1, MIB), Tagging="a=b", **lock)
        new = await s3.put_object(**key, Body=noise(2, MIB), ObjectLockLegalHoldStatus="ON")

        async def seen():
            answers = [await s3.get_object(**key, VersionId=put["VersionId"]) for put in (old, new)]
            answers.append(await s3.list_object_versions(Bucket="locked"))
            return [answer | {"ResponseMetadata": None} for answer in answers]

        before = await seen()
        await until_equal((0, 6), lambda: pieces(one.cluster))
        for turn, stored in [(turn_code_on, (12, 0)), (turn_code_off, (0, 6))]:
            await turn(one.cluster)
            await convert(one.cluster)
            await until_equal(stored, lambda: pieces(one.cluster))
            assert await seen() == before
            for put in (old, new):
                assert (await refusal(s3.delete_object(**key, VersionId=put["VersionId"])))[1] == 403


async def test_too_few_fragments_are_an_error(tmp_path):
    async with deploy(tmp_path) as one:
        await turn_code_on(one.cluster)
        bucket, data = await one.bucket("available", MIB), noise(0, MIB)
        url = f"/v1/files/{bucket}/file"
        await one.admin.http.put(f"{url}?w=3", data=data, raise_for_status=True)
        await one.cluster.stop("n2", "n3")
        for headers in ({}, {"Range": f"bytes=1-{MIB - 2}"}):
            async with one.admin.http.get(f"{url}?r=1", headers=headers) as answer:
                assert (answer.status, "chunk_unavailable" in await answer.text()) == (503, True)
        assert await refusal(one.admin.s3.get_object(Bucket=bucket, Key="file")) == ("ServiceUnavailable", 503)


async def test_fragments_go_with_their_last_file_and_logs_stay_whole(tmp_path):
    async with deploy(tmp_path, healing={"collection_interval_s": 0.1, "collection_grace_s": 1.0}) as one:
        await turn_code_on(one.cluster)
        client, bucket = one.admin.client, await one.bucket(chunk_size_bytes=MIB)
        lines = (json.dumps({"level": "info", "path": f"/a/{n * 7919 % 5000}", "n": n}) for n in range(15_000))
        await client.put(bucket, "log", "\n".join(lines).encode())
        await until_equal((0, 3), lambda: pieces(one.cluster))
        for name in ("shared", "single"):
            await client.put(bucket, name, noise(name, MIB))
        await client.copy(bucket, "shared", bucket, "copy")
        await convert(one.cluster)
        assert await pieces(one.cluster) == (12, 3)
        for name in ("shared", "single"):
            await client.delete(bucket, name)
        await until_equal((6, 3), lambda: pieces(one.cluster))
        assert await client.get(bucket, "copy") == noise("shared", MIB)
        await client.delete(bucket, "copy")
        await until_equal((0, 3), lambda: pieces(one.cluster))
