"""What expires is judged by the state at the moment of its delete."""

import asyncio
from functools import partial

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule
from dynafs.core.files.name import OUTCOMES_BUCKET
from dynafs.core.ring import file_hash
from tests.support.overtaking import precede
from tests.support.simulated.removals import ALONE, KEY, run
from tests.support.versioned_world import BUCKET, run_with_bucket, with_bucket
from tests.support.world_steps import record_of

pytestmark = pytest.mark.everyday

OUTCOME = FileName(OUTCOMES_BUCKET, "request")


async def store_outcome(bucket, names):
    """Give some nodes a new version of the record of a request."""
    record = await record_of(bucket, bucket.put("file"), KEY)
    for name in names:
        await bucket.world.nodes[name].store.put_record(OUTCOME.key, record)


async def has_outcome(services):
    return bool((await services.lister.page(OUTCOMES_BUCKET, "", "", b"", 1, services.own_quorum)).files)


def test_leftover_outlasts_its_day_and_the_first_minutes_of_its_node():
    async def check(bucket):
        job = bucket.services.expiry.job
        await store_outcome(bucket, ["n1"])
        await run(job)
        assert await has_outcome(bucket.services)
        bucket.world.sleep(days=2)
        job.resume()
        job.run_soon()
        await asyncio.sleep(5)
        assert await has_outcome(bucket.services)
        await run(job)
        assert not await has_outcome(bucket.services)

    run_with_bucket(check, **ALONE)


@with_bucket
async def test_leftover_stays_if_its_first_owner_has_missed_a_later_write(bucket):
    owners = bucket.world.owners(file_hash(OUTCOME.key))
    services = bucket.world.nodes[owners[0]].services
    await store_outcome(bucket, owners)
    bucket.world.sleep(days=2)
    await store_outcome(bucket, owners[1:])
    await run(services.expiry.job)
    assert await has_outcome(services)


def test_rule_that_is_lengthened_after_the_listing_deletes_nothing():
    async def check(bucket):
        def keep_for(days):
            return services.lifecycle.set(BUCKET, Lifecycle((LifecycleRule(id="rule", expire_days=days),)))

        services = bucket.services
        await keep_for(1)
        await bucket.put("file")
        bucket.world.sleep(days=3)
        precede(services.bucket_settings, "dated_rules", partial(keep_for, 30))
        await run(services.jobs["lifecycle"])
        assert list(await bucket.state()) == ["file"]

    run_with_bucket(check, **ALONE)
