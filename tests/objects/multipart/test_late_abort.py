"""An abort that comes after the commit of a completion whose request has ended half-way."""

import pytest

from dynafs.errors import NotFound
from dynafs.sim.assembling import begin_upload, complete_upload, put_part
from dynafs.sim.client import Target
from tests.support.overtaking import overtake
from tests.support.versioned_world import BUCKET, with_bucket

pytestmark = pytest.mark.everyday


@with_bucket
async def test_abort_finds_the_object_and_lets_the_completion_be_repeated(bucket):
    async def interrupt():
        raise InterruptedError

    services = bucket.services
    target = Target(BUCKET, "file")
    upload_id, session = await begin_upload(services, target=target, value="parts")
    await put_part(services, session=session, upload_id=upload_id, number=1, data=b"contents")
    overtake(services.assembly.publisher, "publish", interrupt)
    with pytest.raises(InterruptedError):
        await complete_upload(services, upload_id=upload_id, target=target)
    with pytest.raises(NotFound):
        await services.multipart.abort(upload_id)
    await complete_upload(services, upload_id=upload_id, target=target)
    assert list(await bucket.state()) == ["file"]
