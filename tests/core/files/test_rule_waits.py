"""When a changed lifecycle rule has to wait, what goes on meanwhile, and how the change is undone."""

from datetime import date

import pytest
from msgspec.structs import replace

from dynafs.core.files.dated_rules import DatedRules
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRule

pytestmark = pytest.mark.everyday

MONTH = LifecycleRule(id="a", prefix="logs/", expire_days=30)
WEEK = replace(MONTH, expire_days=7)
DAY = replace(MONTH, expire_days=1)
UPLOADS = LifecycleRule(id="u", abort_uploads_days=9)
SOONER_UPLOADS = replace(UPLOADS, abort_uploads_days=2)


def always(since_ms):
    return since_ms >= 0


def never(_):
    return False


def undated(*rules, keeps_versions=False):
    return DatedRules.undated(Lifecycle(rules), keeps_versions=keeps_versions)


def after(first, *changes):
    """Return the dated rules after changes at the times 1, 2 and so on, while no wait ends."""
    dated = undated(*first)
    for now_ms, rules in enumerate(changes, 1):
        dated = dated.followed_by(undated(*rules), now_ms, always)
    return dated


def dates(dated):
    return [one.since_ms for one in dated.current]


def test_only_a_clause_that_deletes_more_than_before_starts_a_wait():
    for rule, since_ms in [
        (MONTH, 0),
        (replace(MONTH, id="renamed"), 0),
        (replace(MONTH, prefix="logs/old/"), 0),
        (replace(MONTH, expire_days=31), 0),
        (replace(WEEK, is_enabled=False), 0),
        (replace(MONTH, expire_days=29), 1),
        (replace(MONTH, prefix="logs"), 1),
        (replace(UPLOADS, id="a"), 1),
    ]:
        assert dates(after([MONTH], [rule])) == [since_ms], rule


def test_clause_takes_the_date_of_the_oldest_that_included_it():
    assert dates(after([MONTH], [WEEK], [DAY])) == [2]
    assert dates(after([MONTH], [DAY], [WEEK])) == [1]
    assert dates(after([MONTH], [WEEK], [WEEK, replace(DAY, id="b")], [WEEK])) == [1]
    assert dates(after([MONTH], [WEEK], [DAY], [MONTH])) == [0]


def test_removed_clause_is_forgotten_unless_its_change_started_a_wait():
    assert dates(after([MONTH], [], [MONTH])) == [2]
    assert dates(after([MONTH, UPLOADS], [WEEK, UPLOADS], [WEEK], [WEEK, UPLOADS])) == [1, 3]
    assert dates(after([MONTH], [UPLOADS], [MONTH])) == [0]


def test_replaced_clause_is_forgotten_when_the_wait_is_over():
    dated = after([MONTH], [UPLOADS])
    assert dates(dated.followed_by(undated(MONTH), 9, never)) == [9]


def test_during_a_wait_the_replaced_clause_goes_on_as_far_as_the_new_one_agrees():
    dated = after([MONTH, UPLOADS], [replace(WEEK, prefix="logs/old/"), UPLOADS])
    assert dated.in_force(always).rules == (UPLOADS, replace(MONTH, prefix="logs/old/"))
    assert dated.in_force(never).rules == (replace(WEEK, prefix="logs/old/"), UPLOADS)
    assert after([], [WEEK]).in_force(always).rules == ()
    assert after([MONTH], [WEEK], [DAY]).in_force(always).rules == (MONTH,)


def test_replaced_clause_goes_on_through_later_changes_that_start_no_wait():
    assert after([MONTH, UPLOADS], [WEEK, UPLOADS], [WEEK]).in_force(always).rules == (MONTH,)


def test_each_wait_ends_by_its_own_date():
    dated = after([MONTH, UPLOADS], [WEEK, UPLOADS], [WEEK, SOONER_UPLOADS])
    assert dated.in_force(always).rules == (MONTH, UPLOADS)
    assert dated.in_force(lambda since_ms: since_ms == 2).rules == (WEEK, UPLOADS)


def test_confirmation_ends_the_waits_of_the_clauses_that_it_includes():
    dated = after([MONTH, UPLOADS], [WEEK, SOONER_UPLOADS])
    for confirmed, in_force in [
        ((), (MONTH, UPLOADS)),
        ((MONTH, UPLOADS), (MONTH, UPLOADS)),
        ((DAY, UPLOADS), (WEEK, UPLOADS)),
        ((WEEK, SOONER_UPLOADS), (WEEK, SOONER_UPLOADS)),
    ]:
        assert dated.confirming(Lifecycle(confirmed)).in_force(always).rules == in_force


def test_suspension_of_versioning_makes_expiry_wait_because_it_becomes_final():
    versioned = undated(MONTH, UPLOADS, keeps_versions=True)
    suspended = versioned.followed_by(undated(MONTH, UPLOADS), 1, always)
    assert dates(suspended) == [1, 0]
    assert suspended.in_force(always).rules == (UPLOADS,)
    assert suspended.waits_for_suspension(always)
    assert not suspended.waits_for_suspension(never)
    assert dates(suspended.followed_by(versioned, 2, always)) == [0, 0]


def test_other_waits_are_not_blamed_on_a_suspension():
    versioned = undated(MONTH, keeps_versions=True)
    shortened = versioned.followed_by(undated(WEEK, keeps_versions=True), 1, always)
    assert shortened.in_force(always).rules == (MONTH,)
    extended = versioned.followed_by(undated(MONTH, UPLOADS, keeps_versions=True), 1, always)
    for dated in (shortened, extended, after([MONTH], [WEEK])):
        assert dated.waiting(always)
        assert not dated.waits_for_suspension(always)


def test_enabling_versioning_starts_no_wait():
    assert dates(undated(MONTH).followed_by(undated(MONTH, keeps_versions=True), 1, always)) == [0]


def test_cancelling_restores_the_rule_that_a_slip_has_replaced():
    for slip in (
        WEEK,
        replace(MONTH, prefix="lgos/"),
        replace(MONTH, expire_days=None, expire_on=date(2020, 1, 1)),
        replace(MONTH, id="renamed", prefix=""),
    ):
        assert after([MONTH], [slip]).without_waits(always).rules == (MONTH,), slip
    assert after([UPLOADS], [replace(UPLOADS, prefix="a", abort_uploads_days=1)]).without_waits(always).rules == (
        UPLOADS,
    )


def test_cancelling_leaves_what_was_lengthened_or_removed_in_the_same_change():
    longer = replace(MONTH, expire_days=3650)
    added = LifecycleRule(id="b", prefix="tmp/", expire_days=1)
    for changed, left in [
        ([longer, added], (longer,)),
        ([replace(longer, id="b"), replace(added, id="a")], (replace(longer, id="b"),)),
        ([added], ()),
        ([replace(UPLOADS, id="a")], ()),
    ]:
        assert after([MONTH], changed).without_waits(always).rules == left, changed


def test_cancelling_disables_a_rule_again():
    disabled = replace(MONTH, is_enabled=False, abort_uploads_days=2)
    assert after([disabled], [replace(disabled, is_enabled=True)]).without_waits(always).rules == (disabled,)


def test_dates_are_stored_and_unreadable_ones_count_as_none():
    dated = after([MONTH], [WEEK])
    assert DatedRules.of({"lifecycle_dates": dated.stored}) == dated
    assert dated.has_clauses_of(undated(WEEK))
    assert not dated.has_clauses_of(undated(MONTH))
    assert undated().stored == ""
    assert DatedRules.of({}) == DatedRules.of({"lifecycle_dates": "{"}) == DatedRules()


def test_replaced_clauses_take_at_most_32_kib():
    long_rules = [replace(MONTH, id=str(number), prefix=f"{number:01000}") for number in range(40)]
    dated = after(long_rules, [UPLOADS])
    assert [one.clause for one in dated.replaced] == long_rules[: len(dated.replaced)]
    assert 31 << 10 < len(dated.stored) < 33 << 10


def test_at_most_400_overlaps_go_on_during_a_wait():
    before, changed = ([replace(rule, id=str(number)) for number in range(21)] for rule in (MONTH, WEEK))
    assert len(after(before, changed).in_force(always).rules) == 400
