"""s3://BUCKET in `dynafs mirror`, where it says nothing about the endpoint."""

import pytest

from tests.support.cli.in_process import dynafs
from tests.support.mirror.sites import mirror

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_profile_gives_the_endpoint(here, there, bucket):
    await here.create(bucket)
    await here.s3.put_object(Bucket=bucket, Key="a/1", Body=b"1")
    await mirror(f"s3://{bucket}/a", f"s3://{bucket}/b/", "--source-profile", "here", "--target-profile", "there")
    assert list(await there.contents(bucket)) == ["b/1"]


async def test_without_a_profile_the_error_names_the_option(bucket):
    code, _, err = await dynafs("mirror", "here:", f"s3://{bucket}")
    assert (code, "--target-profile" in err) == (2, True), err
