"""Changes to some lifecycle rules of a bucket that leave the others as they are."""

from datetime import date

import pytest
from msgspec.structs import replace

from dynafs.core.files.keep_rule import keep_rule, with_keep_days
from dynafs.core.files.lifecycle import FileFilter, Lifecycle, LifecycleRule, free_id
from tests.support.file_rules import invalid_field

pytestmark = pytest.mark.everyday

PLAIN = LifecycleRule(id="plain", expire_days=30)
DISABLED = LifecycleRule(id="off", expire_days=5, abort_uploads_days=5, is_enabled=False)
FILTERED = LifecycleRule(id="filtered", expire_days=1, tags={"a": "1"}, size_bytes_over=5, size_bytes_under=9)
UPLOADS = LifecycleRule(id="uploads", abort_uploads_days=2)
KEEP = LifecycleRule(id="keep-versions", noncurrent_days=7, expire_markers=True)


def rules(*each):
    return Lifecycle(each)


def many(count):
    return [replace(PLAIN, id=str(number)) for number in range(count)]


def test_free_id_is_the_first_number_that_is_not_taken():
    for taken, expected in [([], "rule-1"), (["rule-1", "rule-2"], "rule-3"), (["rule-2"], "rule-1")]:
        assert free_id(taken) == expected
    assert free_id(["copy-1"], "copy") == "copy-2"


def test_change_is_for_exactly_the_files_that_it_names():
    before = rules(PLAIN, FILTERED)
    assert before.changed("", expire_days=9) == rules(replace(PLAIN, expire_days=9), FILTERED)
    assert before.changed(FileFilter("", {"a": "1"}, 5, 9), expire_days=9) == rules(
        PLAIN, replace(FILTERED, expire_days=9)
    )
    added = LifecycleRule(id="rule-1", expire_days=9, tags={"a": "1"})
    assert before.changed(FileFilter(tags={"a": "1"}), expire_days=9) == rules(PLAIN, FILTERED, added)


def test_value_goes_into_the_rules_with_its_action_or_else_into_the_first():
    counted = LifecycleRule(id="counted", keep_noncurrent=3)
    dated = LifecycleRule(id="dated", expire_on=date(2030, 1, 1))
    for before, fields, after in [
        ((dated,), {"abort_uploads_days": 9}, (replace(dated, abort_uploads_days=9),)),
        ((PLAIN, UPLOADS), {"abort_uploads_days": 9}, (PLAIN, replace(UPLOADS, abort_uploads_days=9))),
        ((PLAIN, UPLOADS), {"noncurrent_days": 9}, (replace(PLAIN, noncurrent_days=9), UPLOADS)),
        ((PLAIN, counted), {"noncurrent_days": 9}, (PLAIN, replace(counted, noncurrent_days=9))),
    ]:
        assert rules(*before).changed("", **fields) == rules(*after)


def test_disabled_rule_gets_no_value_and_loses_one_only_if_no_enabled_rule_has_it():
    assert rules(DISABLED).changed("", expire_days=30) == rules(DISABLED, replace(PLAIN, id="rule-1"))
    assert rules(DISABLED, PLAIN).changed("", expire_days=None) == rules(DISABLED)
    assert rules(DISABLED, UPLOADS).changed("", expire_days=None) == rules(replace(DISABLED, expire_days=None), UPLOADS)


def test_author_who_cannot_see_filters_keeps_the_rules_that_have_them():
    current = rules(FILTERED, PLAIN)
    assert current.by_prefix == rules(PLAIN)
    for written, stored in [
        (rules(PLAIN), current),
        (rules(), rules(FILTERED)),
        (rules(UPLOADS), rules(UPLOADS, FILTERED)),
        (rules(UPLOADS, replace(FILTERED, id="own")), rules(UPLOADS, replace(FILTERED, id="own"))),
    ]:
        assert written.keeping_filtered(current) == stored


def test_kept_rule_whose_id_was_taken_gets_one_that_no_other_rule_has():
    written = [replace(PLAIN, id="filtered"), replace(PLAIN, id="rule-1")]
    second = replace(FILTERED, id="rule-2")
    stored = rules(*written).keeping_filtered(rules(FILTERED, second))
    assert stored == rules(*written, replace(FILTERED, id="rule-3"), second)


def test_kept_rules_count_towards_the_limit_of_100():
    assert invalid_field(rules(*many(99)).keeping_filtered, rules(FILTERED)) is None
    assert invalid_field(rules(*many(100)).keeping_filtered, rules(FILTERED)) == "rules"


def test_bucket_without_rules_stores_nothing():
    assert rules().stored == ""
    assert Lifecycle.of({}) == rules()


def test_keep_days_have_a_rule_of_their_own():
    shared = replace(KEEP, abort_uploads_days=2, keep_noncurrent=3)
    for before, days, after in [
        ((PLAIN,), 7, (PLAIN, KEEP)),
        ((PLAIN,), None, (PLAIN,)),
        ((KEEP, PLAIN), 9, (PLAIN, replace(KEEP, noncurrent_days=9))),
        ((KEEP, PLAIN), None, (PLAIN,)),
        ((shared,), 7, (replace(KEEP, abort_uploads_days=2),)),
        ((shared,), None, (replace(UPLOADS, id=KEEP.id),)),
    ]:
        assert with_keep_days(rules(*before), days) == rules(*after)
    assert keep_rule(rules(PLAIN, KEEP)) == KEEP


def test_keep_days_leave_a_disabled_or_filtered_rule_of_their_id_alone():
    for fields in ({"is_enabled": False}, {"prefix": "a"}, {"size_bytes_over": 0}):
        lifecycle = rules(PLAIN, replace(KEEP, **fields))
        assert keep_rule(lifecycle) is None
        assert with_keep_days(lifecycle, None) == lifecycle
        assert invalid_field(with_keep_days, lifecycle, 7) == "keep_days"


def test_keep_days_need_room_for_their_rule():
    assert invalid_field(with_keep_days, rules(*many(99), KEEP), 9) is None
    assert invalid_field(with_keep_days, rules(*many(100)), 9) == "keep_days"
