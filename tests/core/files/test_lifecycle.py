"""When rules delete a file or an upload."""

from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from dynafs.core.files.lifecycle import DAY_MS, SETTING, Due, Lifecycle, LifecycleRule
from dynafs.errors import RequestInvalid

pytestmark = pytest.mark.everyday

NOON = 20_000 * DAY_MS + DAY_MS // 2


def test_days_end_at_midnight_and_never_early() -> None:
    """A file stays at least as long as its rule says, to the last millisecond."""
    rules = Lifecycle((LifecycleRule(id="a", expire_days=3, abort_uploads_days=1),))
    for modified_ms in (NOON, 20_000 * DAY_MS, 20_001 * DAY_MS - 1):
        due = rules.file_due("x", modified_ms)
        assert due == Due(20_004 * DAY_MS, "a")
        assert due.unix_ms > modified_ms + 3 * DAY_MS
    assert rules.upload_due("x", NOON) == Due(20_002 * DAY_MS, "a")


def test_earliest_rule_for_the_path_counts() -> None:
    """Disabled rules and those of other prefixes do not."""
    on = date(1970, 1, 1) + timedelta(days=20_002)
    rules = Lifecycle(
        (
            LifecycleRule(id="all", expire_days=9),
            LifecycleRule(id="logs", prefix="logs/", expire_days=1),
            LifecycleRule(id="off", prefix="logs/", expire_days=1, abort_uploads_days=1, is_enabled=False),
            LifecycleRule(id="date", prefix="logs/a/", expire_on=on),
        )
    )
    assert rules.file_due("logs", NOON) == Due(20_010 * DAY_MS, "all")
    assert rules.file_due("logs/x", NOON) == Due(20_002 * DAY_MS, "logs")
    assert rules.file_due("logs/a/x", NOON + 5 * DAY_MS) == Due(20_002 * DAY_MS, "date")
    assert rules.upload_due("logs/x", NOON) is None
    assert (rules.file_prefixes(), rules.upload_prefixes()) == ([""], [])
    assert Lifecycle(rules.rules[1:]).file_prefixes() == ["logs/"]
    odd = rules.changed("\0 \x7f \n ü", expire_days=1)
    assert Lifecycle.of({SETTING: odd.stored}) == odd
    assert odd.stored.isprintable()


@pytest.mark.parametrize(
    ("rules", "message"),
    [
        ([{"id": "a", "expire_days": 1}, {"id": "a", "expire_days": 2}], "two rules have the id 'a'"),
        ([{"id": "a", "expire_days": 1, "expire_on": date(2027, 1, 1)}], "use one of them"),
        ([{"id": "a"}], "does nothing"),
        ([{"id": "a", "prefix": 1025 * "x", "expire_days": 1}], "more than 1024 characters"),
    ],
)
def test_rules_that_contradict_each_other_are_refused(rules: list[dict[str, object]], message: str) -> None:
    with pytest.raises(RequestInvalid, match=message):
        Lifecycle(tuple(LifecycleRule(**one) for one in rules)).check()


def test_one_prefix_changes_at_a_time() -> None:
    """A rule without any action is left out."""
    rules = Lifecycle().changed("logs/", expire_days=30).changed("", abort_uploads_days=2)
    assert [(rule.id, rule.prefix) for rule in rules.rules] == [("rule-1", "logs/"), ("rule-2", "")]
    old = replace(rules.rules[0], expire_days=None, expire_on=date(2027, 1, 1))
    assert Lifecycle((old, rules.rules[1])).changed("logs/", expire_days=30) == rules
    rules = rules.changed("logs/", abort_uploads_days=1).changed("", abort_uploads_days=None)
    assert rules.rules == (LifecycleRule(id="rule-1", prefix="logs/", expire_days=30, abort_uploads_days=1),)


def test_rules_of_a_later_version_delete_nothing() -> None:
    """What this version does not have may be a condition."""
    text = '{"rules": [{"id": "a", "expire_days": 1, "size_bytes_min": 1000}]}'
    assert Lifecycle.of({SETTING: text}) == Lifecycle()


@pytest.mark.parametrize("days", [3650, None])
@pytest.mark.parametrize("second", [{"expire_days": 30}, {"expire_on": date(1970, 2, 1)}], ids=["days", "date"])
def test_change_reaches_every_rule_for_the_same_objects(second, days) -> None:
    others = LifecycleRule(id="c", abort_uploads_days=1), LifecycleRule(id="d", expire_days=1, is_enabled=False)
    rules = Lifecycle((LifecycleRule(id="a", expire_days=60), LifecycleRule(id="b", **second), *others))
    changed = rules.changed("", expire_days=days)
    assert changed.file_due("f", 0) == (days and ((days + 1) * DAY_MS, "a"))
    assert changed.rules[-2:] == others


def test_versions_that_a_change_keeps_are_removed_by_no_other_rule_for_the_same_objects() -> None:
    rules = Lifecycle((LifecycleRule(id="a", keep_noncurrent=3), LifecycleRule(id="b", noncurrent_days=30)))
    assert rules.changed("", keep_noncurrent=5).version_due("f", 0, newer=4) is None
