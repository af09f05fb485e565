"""Conditions on the time mean the same on every node, whatever its time zone is."""

import time

import pytest

from tests.support.access_rules import APP, is_allowed, request
from tests.support.policy_documents import statement

pytestmark = pytest.mark.everyday


@pytest.fixture
def far_from_utc():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "EAST-9")
        time.tzset()
        yield
    time.tzset()


def test_allow_ends_at_its_time_in_utc(far_from_utc):
    end_ms = 1_924_992_000_000
    for key in ("aws:CurrentTime", "aws:EpochTime"):
        until = statement(Condition={"DateLessThan": {key: "2031-01-01T00:00:00"}})
        assert is_allowed(APP, request(now_ms=end_ms - 1), until)
        assert not is_allowed(APP, request(now_ms=end_ms), until)
