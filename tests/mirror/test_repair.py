"""A restore over objects whose chunks are damaged."""

import os

import pytest

from tests.mirror.reports import named
from tests.support.mirror.sites import changes, mirror
from tests.support.stored_files import flip

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.mark.parametrize("versioned", [False, True])
async def test_unreadable_object_is_copied_again(here, there, bucket, versioned):
    body = os.urandom(200_000)
    await here.create(bucket, versioned=versioned)
    await here.s3.put_object(Bucket=bucket, Key="damaged", Body=body)
    await here.write(bucket, "a")
    await mirror(f"here:{bucket}", "there:")
    flip(here.server.cluster.path / "n1", "segments/*", body[1000:1032])

    restore = (f"there:{bucket}", "here:", "--no-settings", "--overwrite")
    unverified = await mirror(*restore)
    assert changes(await mirror(*restore, "--verify")) == {"copied": 1}
    assert (await here.s3.get_object(Bucket=bucket, Key="damaged"))["Body"] == body
    assert changes(await mirror(*restore, "--verify")) == {}
    assert named(unverified, "add --verify")
