"""Where a lock may be stored, and what repairs ask of it before they give up a version."""

import pytest

from dynafs.core.files import FileName
from dynafs.core.files.history.changes import SetLegalHold
from dynafs.core.files.history.fields import History
from dynafs.core.files.history.locks import Lock, Retention, RetentionMode
from dynafs.core.files.history.rule import Rule
from dynafs.core.files.history.times import AgreedTime
from dynafs.core.files.version import UNSTAMPED, Version, VersionKind
from dynafs.core.files.versioning import Versioning, VersioningMode
from dynafs.errors import LockNotEnabled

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


def test_coordinator_stores_no_lock_in_a_bucket_without_object_lock():
    """The entry node may have judged by an earlier bucket of the same name."""
    rule = Rule(FileName("demo", "file"), None, Versioning(VersioningMode.ENABLED), AgreedTime(1000, 1000))
    with pytest.raises(LockNotEnabled):
        rule.add(Version(UNSTAMPED, VersionKind.FILE, history=History(lock=Lock(legal_hold=True))))
    stored = rule.add(Version(UNSTAMPED, VersionKind.FILE)).head
    with pytest.raises(LockNotEnabled):
        rule.amend(stored, SetLegalHold(None, is_on=True))
