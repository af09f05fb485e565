"""Compares what lifecycle rules delete. A clause is a rule with a single action."""

from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from dynafs.core.files.lifecycle import FileFilter, Lifecycle, LifecycleRule, free_id

#: The fields of each action. In all but `expire_markers`, a greater value deletes less.
ACTIONS = (
    ("expire_days",),
    ("expire_on",),
    ("noncurrent_days", "keep_noncurrent"),
    ("expire_markers",),
    ("abort_uploads_days",),
)
_NO_ACTION = dict.fromkeys(name for fields in ACTIONS for name in fields)


def clauses_of(rules: Lifecycle) -> Iterator[LifecycleRule]:
    """Yield the clauses of all rules, also of disabled ones."""
    for rule in rules.rules:
        for action in _actions(rule):
            yield replace(rule, **(_NO_ACTION | action))


def _actions(rule: LifecycleRule) -> Iterator[dict[str, Any]]:
    for fields in ACTIONS:
        if any(getattr(rule, name) is not None for name in fields):
            yield {name: getattr(rule, name) for name in fields}


def action_of(clause: LifecycleRule) -> dict[str, Any]:
    """Return the fields of a clause's action, with their values."""
    return next(_actions(clause), {})


def deletes(clause: LifecycleRule) -> bool:
    """Return whether a clause can delete anything."""
    return clause.is_enabled and clause.expire_markers is not False


def overlap(clause: LifecycleRule, other: LifecycleRule) -> LifecycleRule | None:
    """Return a clause narrowed to what another one deletes too, None if no clause can express that."""
    if not (deletes(clause) and deletes(other)) or (files := _common_files(clause, other)) is None:
        return None
    mine = action_of(clause)
    theirs = action_of(other)
    if mine.keys() != theirs.keys():
        return None
    later = {name: max(_given(mine[name], theirs[name]), default=None) for name in mine}
    return replace(clause, **files._asdict(), **later)


def _common_files(one: LifecycleRule, other: LifecycleRule) -> FileFilter | None:
    if not (one.prefix.startswith(other.prefix) or other.prefix.startswith(one.prefix)):
        return None
    tags = (one.tags or {}) | (other.tags or {})
    if any(tags[key] != value for key, value in (one.tags or {}).items()):
        return None
    return FileFilter(
        max(one.prefix, other.prefix),
        tags or None,
        max(_given(one.size_bytes_over, other.size_bytes_over), default=None),
        min(_given(one.size_bytes_under, other.size_bytes_under), default=None),
    )


def _given(*values: Any) -> list[Any]:
    return [one for one in values if one is not None]


def includes(wider: LifecycleRule, clause: LifecycleRule) -> bool:
    """Return whether the first clause deletes all that the second does, and no later."""
    return overlap(clause, wider) == clause


def joined(clauses: Iterable[LifecycleRule]) -> Lifecycle:
    """Return the rules that have these clauses. One that does not fit into the rule of its id gets another id."""
    rules: dict[str, LifecycleRule] = {}
    for clause in clauses:
        if (rule := rules.get(clause.id)) is None:
            rules[clause.id] = clause
        elif _fits(clause, rule):
            rules[clause.id] = replace(rule, **action_of(clause))
        else:
            name = free_id(rules)
            rules[name] = replace(clause, id=name)
    return Lifecycle(tuple(rules.values()))


def _fits(clause: LifecycleRule, rule: LifecycleRule) -> bool:
    action = action_of(clause)
    return (
        (clause.filter, clause.is_enabled) == (rule.filter, rule.is_enabled)
        and all(getattr(rule, name) is None for name in action)
        and not any(replace(rule, **action).problems())
    )
