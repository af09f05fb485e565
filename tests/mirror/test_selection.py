"""A location or an option that selects nothing is no complete mirror."""

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.local_cluster import shares_cluster
from tests.support.mirror.settings import notes
from tests.support.mirror.sites import mirror

pytestmark = shares_cluster


@pytest.mark.parametrize("steps", ["a", "a-"])
async def test_name_of_an_object_is_refused(here, bucket, steps):
    await here.create(bucket, versioned=True)
    await here.write(bucket, steps, "2026/cat.jpg")
    report = await mirror(f"here:{bucket}/2026/cat.jpg", "there:", "--no-settings", "--verify", code=1)
    assert "'2026/cat.jpg' is an object" in report["errors"][0]["message"]


async def test_empty_prefix_warns_and_completes_no_pass(here, bucket):
    await here.create(bucket)
    await here.write(bucket, "a", "2026/cat.jpg")
    for prefix, is_empty in (("202", True), ("2026", False)):
        report = await mirror(f"here:{bucket}/{prefix}", "there:")
        assert ("no object under" in notes(report), report["last_complete_pass"] is None) == (is_empty, is_empty)


async def test_mapping_of_another_bucket_warns(here, bucket):
    """A script may pass the same mappings for each of its buckets."""
    await here.create(bucket)
    code, _, err = await dynafs("mirror", f"here:{bucket}", "there:", "--map-bucket", "old=other")
    assert (code, "--map-bucket" in err) == (0, True)
