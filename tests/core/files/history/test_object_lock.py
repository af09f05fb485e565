"""Object Lock as S3 defines it: who may remove a version or change its retention, and until when."""

from itertools import product

import pytest

from dynafs.core.files.history.changes import Purge, SetAcl, SetLegalHold, SetRetention, SetTags
from dynafs.core.files.history.locks import NO_LOCK, Lock, Retention, RetentionMode
from dynafs.core.files.history.rule import Rule
from dynafs.core.files.history.times import AgreedTime
from dynafs.core.files.versioning import DefaultRetention, Versioning, VersioningMode
from dynafs.errors import LockNotEnabled, RetentionInvalid, VersionLocked
from tests.support.file_rules import NAME, error_of, invalid_field, plain_file, plain_tombstone, refusal, versioned

pytestmark = pytest.mark.everyday

GOVERNANCE = RetentionMode.GOVERNANCE
COMPLIANCE = RetentionMode.COMPLIANCE
DAY_MS = 86_400_000
#: Locks end by the slowest clock, which shows this.
NOW_MS = 1_000_000
CLOCKS = AgreedTime(NOW_MS, NOW_MS + 500)
LOCKABLE = Versioning(VersioningMode.ENABLED, object_lock=True)
HOLDS = (None, False, True)
#: {retention: the values of `bypasses_governance` that it withstands now}
WITHSTANDS = {
    None: (),
    Retention(GOVERNANCE, NOW_MS): (),
    Retention(COMPLIANCE, NOW_MS): (),
    Retention(GOVERNANCE, NOW_MS + 1): (False,),
    Retention(COMPLIANCE, NOW_MS + 1): (False, True),
}


def rules_for(target):
    """Return the rules of a head in which the version is current, and of one in which it is not."""
    return [Rule(NAME, head, LOCKABLE, CLOCKS) for head in (target, versioned("z", 99, older=1))]


def test_lock_tells_repairs_whether_it_stands_and_whether_anyone_could_have_ended_it():
    for (retention, withstood), hold in product(WITHSTANDS.items(), HOLDS):
        lock = Lock(retention, hold)
        assert lock.is_set is (retention is not None or hold is True), lock
        assert lock.stands(NOW_MS) is (False in withstood or hold is True), lock
        assert lock.outlasts(NOW_MS) is (True in withstood), lock


def test_version_is_removed_only_without_a_hold_and_without_a_retention_that_withstands_the_request():
    for (retention, withstood), hold, bypass in product(WITHSTANDS.items(), HOLDS, (False, True)):
        target = versioned("a", 1, lock=Lock(retention, hold))
        change = Purge(target.version_id, bypasses_governance=bypass)
        for rule in rules_for(target):
            error = error_of(rule.check_purge, target, change)
            assert isinstance(error, VersionLocked) == (hold is True or bypass in withstood), (target.lock, bypass)
            assert (error_of(rule.purge_many, [(target, change)]) is None) == (error is None)


def test_requests_bypass_nothing_unless_they_say_so():
    target = versioned("a", 1, lock=Lock(Retention(GOVERNANCE, NOW_MS + 1)))
    for rule in rules_for(target):
        assert isinstance(error_of(rule.check_purge, target, Purge("")), VersionLocked)
        assert isinstance(error_of(rule.amend, target, SetRetention(None, None)), VersionLocked)


def test_refusal_names_the_version_and_its_lock():
    for lock, reason in [
        (Lock(legal_hold=True), "it has a legal hold"),
        (Lock(Retention(COMPLIANCE, 1_893_553_445_999)), "it has a compliance retention until 2030-01-02T03:04:05Z"),
    ]:
        target = versioned("a", 1, lock=lock)
        evidence = {"name": "demo/file", "version_id": target.version_id, "reason": reason}
        assert refusal(rules_for(target)[0].check_purge, target, Purge("")) == (VersionLocked, evidence)


def test_retention_that_withstands_a_request_can_only_be_extended_in_its_mode():
    wishes = [None, *(Retention(mode, NOW_MS + ms) for mode, ms in product(RetentionMode, (9, 10, 11)))]
    for mode, wanted, bypass in product(RetentionMode, wishes, (False, True)):
        target = versioned("a", 1, lock=Lock(Retention(mode, NOW_MS + 10), legal_hold=True))
        change = SetRetention(None, wanted, bypasses_governance=bypass)
        is_extension = wanted in (Retention(mode, NOW_MS + 10), Retention(mode, NOW_MS + 11))
        for rule in rules_for(target):
            if is_extension or (mode, bypass) == (GOVERNANCE, True):
                assert rule.amend(target, change).result.lock == Lock(wanted, legal_hold=True)
            else:
                assert isinstance(error_of(rule.amend, target, change), VersionLocked), (mode, change)


def test_retention_that_is_absent_or_over_can_be_replaced_by_any_in_the_future():
    for held, mode in product([one for one, withstood in WITHSTANDS.items() if not withstood], RetentionMode):
        target = versioned("a", 1, lock=Lock(held))
        rule, _ = rules_for(target)
        for wanted in (None, Retention(mode, NOW_MS + 1)):
            assert rule.amend(target, SetRetention(None, wanted)).head.lock == Lock(wanted)
        assert isinstance(error_of(rule.amend, target, SetRetention(None, Retention(mode, NOW_MS))), RetentionInvalid)


def test_retain_until_date_lies_between_now_and_the_year_10000():
    year_10000_ms = 253_402_300_800_000
    expected = {NOW_MS: "retention", NOW_MS + 1: None, year_10000_ms - 1: None, year_10000_ms: "retention"}
    assert {ms: invalid_field(Retention(COMPLIANCE, ms).check, NOW_MS) for ms in expected} == expected


def test_legal_hold_comes_and_goes_without_touching_the_retention():
    for retention, before, is_on in product(WITHSTANDS, HOLDS, (False, True)):
        target = versioned("a", 1, lock=Lock(retention, before))
        for rule in rules_for(target):
            assert rule.amend(target, SetLegalHold(None, is_on)).result.lock == Lock(retention, is_on)


def test_default_retention_goes_to_files_that_bring_none_and_counts_from_the_fastest_clock():
    bucket = Versioning(VersioningMode.ENABLED, object_lock=True, default_retention=DefaultRetention(COMPLIANCE, 2))
    default = Retention(COMPLIANCE, CLOCKS.latest_ms + 2 * DAY_MS)
    own = Lock(Retention(GOVERNANCE, NOW_MS + 1))
    for draft, expected in [
        (plain_file(), Lock(default)),
        (versioned("a", 0, lock=Lock(legal_hold=True)), Lock(default, legal_hold=True)),
        (versioned("a", 0, lock=own), own),
        (plain_tombstone(), NO_LOCK),
    ]:
        assert Rule(NAME, None, bucket, CLOCKS).add(draft).head.lock == expected
    set_back = Rule(NAME, None, bucket, CLOCKS._replace(reached_ms=DAY_MS))
    assert set_back.add(plain_file()).head.lock == Lock(Retention(COMPLIANCE, 3 * DAY_MS))


def test_coordinator_stores_no_lock_in_a_bucket_without_object_lock():
    """The entry node may have judged by an earlier bucket of the same name."""
    head = versioned("a", 1)
    rule = Rule(NAME, head, Versioning(VersioningMode.ENABLED), CLOCKS)
    refused = (LockNotEnabled, {"bucket": "demo"})
    retention = Retention(GOVERNANCE, NOW_MS + 1)
    for lock in (Lock(legal_hold=True), Lock(retention)):
        assert refusal(rule.add, versioned("b", 0, lock=lock)) == refused
    for change in (SetLegalHold(None, is_on=True), SetRetention(None, retention)):
        assert refusal(rule.amend, head, change) == refused
    for change in (SetTags(None, ""), SetAcl(None, "private")):
        assert refusal(rule.amend, head, change) is None
