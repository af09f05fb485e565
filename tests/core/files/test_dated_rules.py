"""Which clauses are in force after a series of changes."""

from itertools import product
from types import SimpleNamespace

from hypothesis import given
from hypothesis import strategies as st

from dynafs.core.files.dated_rules import DatedRules
from dynafs.core.files.lifecycle import DAY_MS, Lifecycle, LifecycleRule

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


@given(RULES, RULES)
def test_cancelling_a_change_deletes_no_more_than_before(before, new):
    dated = after(before, new)
    if dated.waiting(always):
        assert victims(dated.without_waits(always)) <= victims(before)
