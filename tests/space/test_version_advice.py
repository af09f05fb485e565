"""The advice about old versions never changes an existing lifecycle rule."""

import pytest

from dynafs.client import DynafsClient
from dynafs.files.lifecycle import Lifecycle, LifecycleRule
from tests.cli.in_process import dynafs

DISABLED = LifecycleRule(id="old", is_enabled=False, expire_days=1)


@pytest.fixture
async def client(make_cluster):
    cluster = make_cluster(count=1, n=1, r=1, w=1)
    await cluster.launch("n1")
    async with DynafsClient(cluster.url()) as opened:
        await opened.make_bucket("data")
        yield opened


async def test_command_is_advised_only_without_a_rule_for_the_whole_bucket(client):
    await client.set_versioning("data", "enabled")
    for body in (b"old", b"new"):
        await client.put("data", "file", body)
    for rule, command in [
        (LifecycleRule(id="logs", prefix="logs/", expire_days=1), "`dynafs lifecycle data --keep-noncurrent 1`"),
        (DISABLED, "`dynafs lifecycle data`"),
        (LifecycleRule(id="slow", noncurrent_days=90), "`dynafs lifecycle data`"),
    ]:
        await client.set_lifecycle("data", Lifecycle((rule,)))
        assert command in (await dynafs("space", url=client.url))[1]


async def test_change_warns_when_it_enables_other_clauses(client):
    for option, is_warned in [("--keep-noncurrent", True), ("--expire-days", False)]:
        await client.set_lifecycle("data", Lifecycle((DISABLED,)))
        code, _, err = await dynafs("lifecycle", "data", option, "1", url=client.url)
        assert (code, "was disabled" in err, "deleted 1 day after" in err) == (0, is_warned, is_warned)
