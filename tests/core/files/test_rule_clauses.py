"""Lifecycle rules taken apart into clauses, compared by what they delete, and put together again."""

from datetime import date
from itertools import product

import pytest
from msgspec.structs import replace

from dynafs.core.files.lifecycle import DAY_MS, Lifecycle, LifecycleRule
from dynafs.core.files.rule_clauses import action_of, clauses_of, includes, joined, overlap
from dynafs.core.files.version import TAGS_FIELD
from tests.support.file_rules import plain_file

pytestmark = pytest.mark.everyday

ACTIONS = [
    {"expire_days": 3},
    {"expire_on": date(2030, 1, 1)},
    {"noncurrent_days": 3, "keep_noncurrent": 2},
    {"expire_markers": True},
    {"abort_uploads_days": 3},
]
FILTERS = [
    *({"prefix": one} for one in ("", "a", "ab", "b")),
    *({"tags": one} for one in ({"x": "1"}, {"x": "2"}, {"y": "1"}, {"x": "1", "y": "1"})),
    *({"size_bytes_over": one} for one in (0, 10)),
    *({"size_bytes_under": one} for one in (20, 30)),
]
FILES = [
    (path, plain_file(size_bytes=size_bytes, metadata={TAGS_FIELD: tags}))
    for path in ("a", "ab", "b")
    for size_bytes in (0, 5, 25, 35)
    for tags in ('{"x":"1"}', '{"x":"2"}', '{"y":"1"}', '{"x":"1","y":"1"}', '{"x":"2","y":"1"}')
]


def clause(name="a", **fields):
    return LifecycleRule(id=name, **fields)


def deleted_files(rule):
    return {number for number, (path, version) in enumerate(FILES) if rule and rule.covers(path, version)}


def deleted_versions(rule):
    dues = {newer: Lifecycle((rule,)).version_due("a", 0, newer) for newer in range(4)}
    return {(newer, day) for newer, due in dues.items() for day in range(8) if due and due.unix_ms <= day * DAY_MS}


def test_rule_falls_into_one_clause_for_each_action_and_is_joined_again():
    first = clause(prefix="p", is_enabled=False, **ACTIONS[0], **ACTIONS[2], **ACTIONS[3], **ACTIONS[4])
    lifecycle = Lifecycle((first, clause("b", **ACTIONS[1])))
    clauses = list(clauses_of(lifecycle))
    assert [action_of(one) for one in clauses] == [ACTIONS[index] for index in (0, 2, 3, 4, 1)]
    assert clauses[0] == clause(prefix="p", is_enabled=False, expire_days=3)
    assert joined(clauses) == lifecycle
    assert action_of(clause()) == {}


def test_overlap_is_for_the_files_of_both_clauses():
    clauses = [clause(expire_days=3, **fields) for fields in FILTERS]
    for (one, mine), (other, theirs) in product([(one, deleted_files(one)) for one in clauses], repeat=2):
        assert deleted_files(overlap(one, other)) == mine & theirs, (one, other)
        assert includes(one, other) is (mine >= theirs), (one, other)


def test_overlap_deletes_when_both_clauses_would():
    periods = list(product((None, 3, 5), (None, 1, 2)))[1:]
    for one, other in product([clause(noncurrent_days=days, keep_noncurrent=kept) for days, kept in periods], repeat=2):
        assert deleted_versions(overlap(one, other)) == deleted_versions(one) & deleted_versions(other), (one, other)


def test_only_enabled_clauses_of_the_same_action_overlap():
    for mine, theirs in product(ACTIONS, repeat=2):
        one = clause("a", **mine)
        assert overlap(one, clause("b", **theirs)) == (one if mine == theirs else None)
    active = clause(expire_markers=True)
    for idle in (replace(active, is_enabled=False), clause(expire_markers=False)):
        assert overlap(active, idle) is overlap(idle, active) is None


def test_clause_that_does_not_fit_into_the_rule_of_its_id_gets_another():
    first = clause(expire_days=3)
    for second in (
        clause(expire_days=5),
        clause(expire_on=date(2030, 1, 1)),
        clause(abort_uploads_days=1, prefix="p"),
        clause(abort_uploads_days=1, is_enabled=False),
    ):
        assert joined([first, second, second]).rules == (
            first,
            replace(second, id="rule-1"),
            replace(second, id="rule-2"),
        )
    counted = clause(keep_noncurrent=2)
    assert len(joined([counted, clause(noncurrent_days=3)]).rules) == 2
