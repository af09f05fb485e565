"""A delete with If-Match tells its client whether it was the one that deleted the object."""

from hashlib import md5
from uuid import uuid4

import pytest
import pytest_asyncio

from dynafs.local.observe import metrics
from tests.support.s3.raw_requests import signed
from tests.support.s3.servers import refusal, shared_server

pytestmark = pytest.mark.asyncio(loop_scope="module")

BODY = b"mine"
ETAG = f'"{md5(BODY).hexdigest()}"'
MISSING = ("NoSuchKey", 404)
CONDITIONS = ({"IfMatch": ETAG}, {"IfMatch": "*"}, {"IfMatch": ETAG, "IfMatchSize": len(BODY)})
ENTRIES = ({"ETag": ETAG}, {"ETag": "*"}, {"ETag": ETAG, "Size": len(BODY)})


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def server(tmp_path_factory):
    async with shared_server(tmp_path_factory.mktemp("node")) as server:
        yield server


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def s3(server):
    return await server.client(rights={"*": ("admin",)})


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def retrying(server):
    """Return a client that discards the first response to each call, as if it had been lost."""
    client = await server.client(rights={"*": ("admin",)})
    client.boto.meta.events.register_first("needs-retry.s3", lambda attempts, **_: 0 if attempts == 1 else None)
    return client


@pytest_asyncio.fixture(loop_scope="module", params=["", "Enabled", "Enabled Suspended"])
async def bucket(s3, request):
    name = uuid4().hex
    await s3.create_bucket(Bucket=name)
    for status in request.param.split():
        await s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": status})
    return name


async def markers(s3, bucket):
    return [one["VersionId"] for one in (await s3.list_object_versions(Bucket=bucket)).get("DeleteMarkers", [])]


@pytest.mark.parametrize("is_fast", [True, False])
async def test_only_the_first_delete_succeeds(server, s3, bucket, is_fast):
    await s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    before = metrics.REGISTRY.get_sample_value("dynafs_http_fast_path_requests_total")
    statuses = []
    for etag in (ETAG, ETAG, "*"):
        request = signed("v4", "DELETE", f"/{bucket}/k", {"If-Match": etag})
        if not is_fast:
            request = request.with_header("Connection", "close")
        statuses.append((await request.send(server.url)).status)
    assert (metrics.REGISTRY.get_sample_value("dynafs_http_fast_path_requests_total") > before) == is_fast
    assert statuses == [204, 404, 404]


async def test_retry_does_not_claim_the_delete_of_another_call(s3, retrying, bucket):
    await s3.put_object(Bucket=bucket, Key="gone", Body=BODY)
    await s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "gone", "ETag": ETAG}]})
    before = await markers(s3, bucket)
    for key in ("gone", "never"):
        for condition in CONDITIONS:
            assert await refusal(retrying.delete_object(Bucket=bucket, Key=key, **condition)) == MISSING
        found = await retrying.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} | e for e in ENTRIES]})
        assert [one["Code"] for one in found["Errors"]] == ["NoSuchKey"] * len(ENTRIES)
    assert await markers(s3, bucket) == before


async def test_repeated_entry_finds_the_object_missing(s3, bucket):
    await s3.put_object(Bucket=bucket, Key="k", Body=BODY)
    found = await s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k", "ETag": ETAG}] * 2})
    assert (len(found["Deleted"]), [one["Code"] for one in found.get("Errors", [])]) == (1, ["NoSuchKey"])


async def test_retry_of_its_own_delete_succeeds(s3, retrying, bucket):
    for condition, entry in zip(CONDITIONS, ENTRIES, strict=True):
        for key in "abc":
            await s3.put_object(Bucket=bucket, Key=key, Body=BODY)
        one = await retrying.delete_object(Bucket=bucket, Key="a", **condition)
        many = await retrying.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": key} | entry for key in "bc"]})
        assert [found["ResponseMetadata"]["RetryAttempts"] for found in (one, many)] == [1, 1]
        assert [deleted["Key"] for deleted in many["Deleted"]] == ["b", "c"]
        assert (await s3.list_objects_v2(Bucket=bucket))["KeyCount"] == 0


async def test_missing_object_counts_as_deleted_without_an_etag(s3, bucket):
    await s3.delete_object(Bucket=bucket, Key="a")
    await s3.delete_object(Bucket=bucket, Key="b", IfMatchSize=1)
    found = await s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "c"}, {"Key": "d", "Size": 1}]})
    assert len(found["Deleted"]) == 2
