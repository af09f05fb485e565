"""A bucket is not deleted while a node that was not asked may have one of its files."""

import asyncio
from functools import partial

import pytest

from dynafs.core.files.policy import BucketPolicy
from dynafs.core.wire.messages.operations import CloseBucket
from dynafs.errors import NotSafe
from dynafs.sim.scenarios.absence_stage import OUT_AFTER_S, gone_out
from tests.support.overtaking import overtake, overtake_reply
from tests.support.versioned_world import BUCKET, run_with_bucket, with_bucket
from tests.support.world_steps import renew_ring, stage_of

pytestmark = pytest.mark.everyday


@with_bucket
async def test_check_names_a_member_that_is_down(bucket):
    bucket.world.kill("n3")
    await asyncio.sleep(5)
    with pytest.raises(NotSafe, match="n3"):
        await bucket.services.bucket_deleter.check(BUCKET)


def test_member_that_goes_out_after_the_first_check_may_have_the_only_record():
    async def check(bucket):
        async def lose_member():
            bucket.world.kill("n3")
            await gone_out(stage_of(bucket))

        for node in bucket.world.nodes.values():
            for job in node.services.jobs.by_name.values():
                job.resume()
        deleter = bucket.services.bucket_deleter
        await bucket.services.buckets.make("loose", BucketPolicy(r=1, w=1, consistency="available"))
        overtake(deleter, "check", lose_member)
        with pytest.raises(NotSafe, match="n3 may have the only record"):
            await deleter.delete("loose")

    run_with_bucket(check, out_after_s=OUT_AFTER_S)


@with_bucket
async def test_ring_change_ends_the_deletion_and_opens_the_bucket_again(bucket):
    overtake_reply(bucket.services, CloseBucket, partial(renew_ring, bucket.services))
    with pytest.raises(NotSafe, match="the ring has just changed"):
        await bucket.services.bucket_deleter.delete(BUCKET)
    await bucket.put("file")
