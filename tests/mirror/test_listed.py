"""A restore finds only what the target lists."""

import re

import pytest

from tests.mirror.reports import errors, later_passes, named
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import EXPIRY
from tests.support.mirror.sites import link, mirror

pytestmark = shares_cluster


@pytest.mark.parametrize("versioned", [False, True])
@pytest.mark.parametrize("batches", [[("a", "a/b")], [("a/b",), ("a",)], [("a",), ("a/b",)]])
async def test_file_that_the_target_does_not_list_is_an_error(here, minio, bucket, lose_state, batches, versioned):
    await here.create(bucket, versioned=versioned)
    command = (f"here:{bucket}", f"minio:{minio.bucket_name()}")
    for keys in batches:
        for key in (*keys, "other"):
            await here.write(bucket, "x", key)
        first = await mirror(*command, "--verify", code=int(keys is batches[-1]))
    for report in (first, *await later_passes(lose_state, *command, code=1)):
        assert list(errors(report)) == ["a/b"]
        assert re.search("does not list.*the object 'a'", errors(report)["a/b"])


async def test_key_that_the_target_renames_is_an_error_in_every_pass(here, minio, bucket, lose_state):
    await here.create(bucket)
    await here.write(bucket, "x", "/lead")
    command = (f"here:{bucket}", f"minio:{minio.bucket_name()}")
    for _ in range(2):
        assert "leading slash" in errors(await mirror(*command, code=1))["/lead"]


async def test_version_that_the_target_confirms_and_does_not_list_is_an_error(here, there, bucket):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "ab")

    async def list_only_current(request, forward):
        response = await forward()
        for version in re.findall(rb"<Version>.*?</Version>", response.body):
            response.body = response.body.replace(version, version * (b"<IsLatest>true" in version))
        return response

    async with link(there, list_only_current) as url:
        assert "does not list" in errors(await mirror(f"here:{bucket}", url, code=1))["k"]
        await there.s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration=EXPIRY)
        await here.write(bucket, "cd")
        assert named(await mirror(f"here:{bucket}", url), "lifecycle rules remove") == ["k"]


async def test_checks_cost_no_request_per_file(here, there, bucket):
    await here.create(bucket)
    for key in "abcdef":
        await here.write(bucket, "x", key)
    asked = []

    async def record(request, forward):
        asked.append("LIST" if "list-type" in request.query else request.method)
        return await forward()

    async with link(there, record) as url:
        for expected in ((1, 1), (0, 1)):
            await mirror(f"here:{bucket}", f"{url}/{bucket}-copy", "--workers", "1")
            assert (asked.count("HEAD"), asked.count("LIST")) == expected
            asked.clear()


@pytest.mark.parametrize("key", ["a/b", "a/b/c"])
async def test_hidden_history_that_ends_in_a_delete_marker_is_written_once(here, minio, bucket, lose_state, key):
    await here.create(bucket, versioned=True)
    await here.write(bucket, "x", "a")
    await here.write(bucket, "x-", key)
    command = (f"here:{bucket}", f"minio:{minio.bucket_name()}")
    for report in (await mirror(*command, code=1), *await later_passes(lose_state, *command, code=1)):
        assert "does not list" in errors(report)[key]
