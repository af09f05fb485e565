"""A handler that forgets the permit fails, instead of going on without checks."""

import pytest

from dynafs.http.pipeline.request import Request

pytestmark = pytest.mark.everyday


async def test_request_without_a_permit_fails_its_recheck_unless_it_says_that_it_needs_none_yet():
    request = Request()
    with pytest.raises(AssertionError, match="without a permit"):
        await request.recheck()
    request.needs_no_permit_yet = True
    await request.recheck()
