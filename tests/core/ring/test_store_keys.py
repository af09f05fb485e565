"""The state of the cluster's encryption keys."""

import pytest

from dynafs.core.ring.store_keys import SKIPPED, StoreKeys

pytestmark = pytest.mark.everyday

KEY = (b"salt", b"wrapped")


@pytest.mark.parametrize(
    ("wrapped", "current_id", "is_pending"),
    [((), 0, False), ((KEY,), 0, True), ((KEY, KEY), 1, True), ((KEY, KEY), 2, False), ((KEY, SKIPPED), 1, False)],
)
def test_only_a_real_key_that_is_not_in_use_yet_is_pending(wrapped, current_id, is_pending):
    assert StoreKeys(wrapped, "master", current_id).is_pending is is_pending
