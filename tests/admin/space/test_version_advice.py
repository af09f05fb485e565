"""The advice of `dynafs space` removes nothing when it is pasted, and what it has shown when it is followed."""

import re

import pytest

from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from tests.support.cli.old_objects import client, said, until_left  # noqa: F401  a fixture


async def advised(client, part):  # noqa: F811
    return re.search("`dynafs ([^`]+)`", (await client.space()).part(part).remedy)[1]


@pytest.mark.parametrize(
    "rules",
    [
        (),
        (LifecycleRule(id="disabled", is_enabled=False, expire_days=1),),
        (LifecycleRule(id="counting", noncurrent_days=90, keep_noncurrent=3),),
    ],
)
async def test_the_only_old_version_of_an_object_is_counted_and_then_removed(client, rules):  # noqa: F811
    await client.set_lifecycle("work", Lifecycle(rules))
    line = await advised(client, "versions")
    assert "1 old version" in await said(client, line)
    assert (await client.bucket("work")).lifecycle.rules == rules
    await said(client, line.replace("--dry-run", "--now"))
    await until_left(client, "work", ["a"])
    assert (await client.bucket("work")).lifecycle.rules[:-1] == rules


async def test_the_advised_history_is_shorter_than_the_present_one(client):  # noqa: F811
    await said(client, "versioning work --keep 5d")
    assert "--keep 2d" in await advised(client, "versions")


@pytest.mark.parametrize("bucket", ["logs", "work"])
async def test_current_objects_are_freed_with_and_without_versioning(client, bucket):  # noqa: F811
    line = (await advised(client, "current")).replace("BUCKET/FOLDER", bucket)
    await said(client, line)
    await client.stat(bucket, "a")
    await said(client, line.replace("--dry-run", "--yes"))
    await until_left(client, bucket, [])
