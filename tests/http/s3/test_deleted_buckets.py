"""What nodes have cached of a bucket ends with it."""

import pytest

from tests.support.s3.servers import refusal

pytestmark = pytest.mark.everyday


async def test_a_deleted_bucket_has_no_location(own):
    _, s3 = own
    await s3.put_object(Bucket="own", Key="k")
    await s3.delete_object(Bucket="own", Key="k")
    await s3.delete_bucket(Bucket="own")
    assert await refusal(s3.get_bucket_location(Bucket="own")) == ("NoSuchBucket", 404)


async def test_a_new_bucket_shows_no_expiry_by_the_rules_of_its_namesake(own):
    _, s3 = own
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    await s3.put_bucket_lifecycle_configuration(Bucket="own", LifecycleConfiguration={"Rules": [rule]})
    assert "Expiration" in await s3.put_object(Bucket="own", Key="k")
    await s3.delete_object(Bucket="own", Key="k")
    await s3.delete_bucket(Bucket="own")
    await s3.create_bucket(Bucket="own")
    assert "Expiration" not in await s3.put_object(Bucket="own", Key="k")
