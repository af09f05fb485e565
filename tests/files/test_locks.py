"""What repairs ask of a lock before they give up a version."""

import pytest

from dynafs.files.history.locks import Lock, Retention, RetentionMode

pytestmark = pytest.mark.everyday


@pytest.mark.parametrize("mode", RetentionMode)
def test_retention_stands_until_its_date(mode):
    lock = Lock(Retention(mode, 1000))
    assert lock.is_set
    assert lock.stands(999)
    assert not lock.stands(1000)


@pytest.mark.parametrize("hold", [True, False, None])
def test_legal_hold_stands_while_it_is_on(hold):
    lock = Lock(legal_hold=hold)
    assert lock.is_set == lock.stands(1000) == bool(hold)
