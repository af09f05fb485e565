"""Which clauses are in force after a series of changes."""

from datetime import date
from itertools import product
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.files.dated_rules import DatedRules
from dynafs.core.files.lifecycle import DAY_MS, Lifecycle, LifecycleRule
from dynafs.core.files.rule_clauses import clauses_of

DAYS = st.sampled_from([None, 3, 30])
RULE = st.builds(
    LifecycleRule,
    id=st.sampled_from("ab"),
    prefix=st.sampled_from(["", "a", "ab", "b"]),
    is_enabled=st.sampled_from([True, True, False]),
    expire_days=DAYS,
    noncurrent_days=DAYS,
    keep_noncurrent=st.sampled_from([None, 1, 2]),
    size_bytes_over=st.sampled_from([None, 0, 10]),
    size_bytes_under=st.sampled_from([None, 20, 30]),
).filter(lambda rule: rule.has_action)
RULES = st.lists(RULE, max_size=2, unique_by=lambda rule: rule.id).map(lambda rules: Lifecycle(tuple(rules)))


def always(_):
    return True


def after(first, *changes):
    """Return the rules after changes within one day."""
    dated = DatedRules.undated(first, keeps_versions=False)
    for now_ms, rules in enumerate(changes, 1):
        dated = dated.followed_by(DatedRules.undated(rules, keeps_versions=False), now_ms, always)
    return dated


def victims(rules):
    found = set()
    for case in product(["a", "ab", "b", "c"], [0, 5, 15, 25, 35], [None, 0, 1, 2], [1, 10, 40]):
        path, size_bytes, newer, days = case
        version = SimpleNamespace(is_marker=False, size_bytes=size_bytes, metadata={})
        due = rules.file_due(path, 0, version) if newer is None else rules.version_due(path, 0, newer, version)
        if due is not None and due.unix_ms <= days * DAY_MS:
            found.add(case)
    return found


@given(RULES, RULES)
def test_during_a_wait_goes_what_both_the_earlier_and_the_new_rules_delete(before, new):
    assert victims(after(before, new).in_force(always)) == victims(before) & victims(new)


@given(RULES, st.lists(RULES, min_size=1, max_size=4))
def test_no_series_of_changes_gets_around_the_wait(before, changes):
    dated = after(before, *changes)
    assert victims(dated.in_force(always)) <= victims(before) & victims(changes[-1])
    assert victims(dated.in_force(lambda _: False)) == victims(changes[-1])
    earlier = dated.without_waits(always)
    earlier.check()
    assert not after(before, *changes, earlier).waiting(always)


def expiring(days, **fields):
    return Lifecycle((LifecycleRule(id="a", expire_days=days, abort_uploads_days=2, **fields),))


def test_going_back_needs_no_wait_unless_the_rule_was_removed():
    assert not after(expiring(30), expiring(3), expiring(2), expiring(30)).waiting(always)
    assert after(expiring(30), Lifecycle(), expiring(30)).waiting(always)


@given(RULES, RULES)
def test_cancelling_a_change_deletes_no_more_than_before(before, new):
    dated = after(before, new)
    if dated.waiting(always):
        assert victims(dated.without_waits(always)) <= victims(before)


@pytest.mark.parametrize(
    "slip",
    [
        LifecycleRule(id="a", prefix="logs/", expire_days=3),
        LifecycleRule(id="a", prefix="lgos/", expire_days=30),
        LifecycleRule(id="a", prefix="logs/", expire_on=date(2020, 1, 1)),
        LifecycleRule(id="renamed", expire_days=30),
    ],
    ids=["days", "prefix", "date", "renamed"],
)
def test_cancelling_restores_the_rule_that_a_slip_has_replaced(slip):
    before = Lifecycle((LifecycleRule(id="a", prefix="logs/", expire_days=30),))
    assert after(before, Lifecycle((slip,))).without_waits(always) == before


@pytest.mark.parametrize(("kept_id", "added_id"), ["ab", "ba", ("", "b")], ids=["lengthened", "renumbered", "removed"])
def test_cancelling_an_added_rule_leaves_the_rest_of_the_change(kept_id, added_id):
    before = Lifecycle((LifecycleRule(id="a", expire_days=30),))
    kept = (LifecycleRule(id=kept_id, expire_days=3650),) if kept_id else ()
    added = LifecycleRule(id=added_id, prefix="tmp/", expire_days=1)
    assert after(before, Lifecycle((*kept, added))).without_waits(always).rules == kept


def test_cancelling_disables_a_rule_again():
    before = expiring(3, is_enabled=False)
    assert list(clauses_of(after(before, expiring(3)).without_waits(always))) == list(clauses_of(before))
