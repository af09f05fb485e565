"""Every way to write a file follows the same rules, in each kind of bucket."""

import json

import pytest
import pytest_asyncio
from aiohttp import ClientSession
from yarl import URL

from dynafs.api.headers import CONTEXT
from dynafs.core.files.manifest import FILE_CHUNKS_MAX
from tests.support.contract.deployment import CHUNK_SIZE_BYTES, KINDS
from tests.support.contract.write_requests import ALL, NATIVE, WITH_CONTENTS, Attempt, Refused, native, s3_tagging

pytestmark = pytest.mark.asyncio(loop_scope="module")
KEEP_BOTH = pytest.mark.parametrize("kind", ["keep-both"])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def sources(deployment):
    return await deployment.bucket()


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def writer(deployment, sources):
    return await deployment.user({"*": ["write"], sources: ["get"]})


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def reader(deployment):
    return await deployment.user({"*": ["read"]})


@pytest_asyncio.fixture(loop_scope="module")
async def attempt(deployment, writer, sources, bucket):
    """Return a write of b"new" over a file that holds b"old"."""
    # Usage is counted at any one owner, so all of them get the file.
    await deployment.admin.client.put(bucket, "dir/file", b"old", w=3)
    return Attempt(deployment, writer, sources, bucket, "dir/file", b"new", {})


async def versions(one: Attempt) -> list[bytes]:
    """Return the contents of all versions of the file, sorted."""
    http = one.deployment.admin.http
    async with http.get(one.url) as response:
        if response.status == 300:
            return sorted([await native(http.get(each["url"])) for each in (await response.json())["versions"]])
        return [] if response.status == 404 else [await response.read()]


async def tags(one: Attempt) -> list[str]:
    return [tag["Value"] for tag in (await one.deployment.admin.s3.get_object_tagging(**one.named))["TagSet"]]


async def overwrite(write, one: Attempt) -> None:
    """Replace the file as the API intends: native clients send the context of a read, if it has one."""
    async with one.deployment.admin.http.head(one.url) as read:
        has_context = write in NATIVE and CONTEXT in read.headers
    await write(one._replace(headers={CONTEXT: read.headers[CONTEXT]}) if has_context else one)


async def refusal(writing) -> tuple[int, str]:
    with pytest.raises(Refused) as caught:
        await writing
    return caught.value.args


@pytest.mark.parametrize("write", ALL)
async def test_overwrite_leaves_one_version(write, attempt) -> None:
    for data in (b"second", b"third"):
        await overwrite(write, attempt._replace(data=data))
    expected = ([b"old"], ["third"]) if write is s3_tagging else ([b"third"], [])
    assert (await versions(attempt), await tags(attempt)) == expected


@KEEP_BOTH
@pytest.mark.parametrize("write", WITH_CONTENTS)
async def test_without_a_context_native_adds_a_sibling_and_s3_replaces_all(write, attempt) -> None:
    await attempt.user.client.put(attempt.bucket, attempt.path, b"other")
    await write(attempt)
    assert await versions(attempt) == ([b"new", b"old", b"other"] if write in NATIVE else [b"new"])


@KEEP_BOTH
async def test_tagging_drops_no_sibling(attempt) -> None:
    await attempt.user.client.put(attempt.bucket, attempt.path, b"other")
    assert await refusal(s3_tagging(attempt)) == (400, "InvalidArgument")
    assert await versions(attempt) == [b"old", b"other"]


async def test_native_copy_onto_itself_leaves_one_version(attempt, deployment, bucket) -> None:
    names = {"from_bucket": bucket, "from_path": attempt.path, "to_bucket": bucket, "to_path": attempt.path}
    await native(deployment.admin.http.post("/v1/copies", json={**names, "metadata": {"year": "1843"}}))
    assert await versions(attempt) == [b"old"]
    assert (await deployment.admin.s3.head_object(**attempt.named))["Metadata"] == {"year": "1843"}


@pytest.mark.parametrize("write", WITH_CONTENTS)  # S3 defines no conditions for tagging
@pytest.mark.parametrize("kind", KINDS)
async def test_condition_is_honoured_or_refused(write, attempt, kind) -> None:
    for unmet in ({"If-None-Match": "*"}, {"If-Match": '"another"'}):
        status, _ = await refusal(write(attempt._replace(headers=unmet)))
        assert status == (412 if kind == "strong" else 501)
    assert await versions(attempt) == [b"old"]
    if kind == "strong":
        async with attempt.deployment.admin.http.head(attempt.url) as read:
            current = {"If-Match": read.headers["ETag"]}
        for met in (attempt._replace(headers=current), attempt._replace(path="b", headers={"If-None-Match": "*"})):
            await write(met)
            assert await versions(met) == [b"new"]


@pytest.mark.parametrize("write", ALL)
@pytest.mark.parametrize("kind", KINDS)
async def test_full_bucket_takes_overwrites_but_does_not_grow(write, attempt, deployment, bucket) -> None:
    limit = deployment.admin.http.put(f"/v1/buckets/{bucket}/quota", json={"size_bytes_max": 3})
    assert json.loads(await native(limit))["size_bytes"] == 3
    if write is not s3_tagging:
        for larger in (attempt._replace(data=b"four"), attempt._replace(path="another")):
            _, code = await refusal(overwrite(write, larger))
            assert code == ("quota_exceeded" if write in NATIVE else "QuotaExceeded")
        assert (await versions(attempt), await versions(larger)) == ([b"old"], [])
    await overwrite(write, attempt)
    assert await versions(attempt) == [b"old" if write is s3_tagging else b"new"]


@pytest.mark.parametrize("write", ALL)
@pytest.mark.parametrize("kind", KINDS)
async def test_write_takes_the_right_and_is_audited(write, attempt, deployment, reader, writer) -> None:
    refused = await refusal(write(attempt._replace(user=reader)))
    assert refused == (403, "forbidden" if write in NATIVE else "AccessDenied")
    assert (await versions(attempt), await tags(attempt)) == ([b"old"], [])
    await write(attempt)

    entries = json.loads(await native(deployment.admin.http.get("/v1/audit")))["entries"]
    done, denied = (
        one
        for one in entries
        if one["key"] != deployment.admin.key_id and attempt.bucket in (one.get("bucket"), *one["path"].split("/"))
    )
    assert (denied["key"], denied["status"], denied["error"]) == (reader.key_id, 403, "forbidden")
    assert (done["key"], done["status"] // 100) == (writer.key_id, 2)
    assert done["path"] == attempt.url or done["file"] == attempt.path


async def test_too_large_a_file_is_refused_before_its_body(attempt, writer) -> None:
    limit = FILE_CHUNKS_MAX * CHUNK_SIZE_BYTES
    huge = {"data": b"x", "headers": {"Content-Length": str(limit + 1)}, "expect100": True}
    async with writer.http.put(attempt.url, **huge) as response:
        assert (response.status, str(limit) in await response.text()) == (400, True)
    link = URL(writer.s3.boto.generate_presigned_url("put_object", attempt.named), encoded=True)
    async with ClientSession() as browser, browser.put(link, **huge) as response:
        assert (response.status, "EntityTooLarge" in await response.text()) == (400, True)
