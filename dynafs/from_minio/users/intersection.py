"""One policy that allows only what two policies both allow: a service account's own, and its parent's."""

import re
from collections.abc import Iterator, Sequence
from functools import cache
from ipaddress import ip_network
from itertools import product

from dynafs.core.access.minio.statements import Condition, Note, Patterns, Statement, expanded

#: Two patterns with many wildcards can overlap in exponentially many ways.
OVERLAPS_MAX = 32
#: Pairs of resources that are compared for one service account.
PAIRS_MAX = 20_000
_TOKEN = re.compile(r"\$\{[^${}]*\}|.", re.DOTALL)


class _Inexpressible(Exception):
    """No single statement describes the overlap. The message names the part."""


def intersect(own: Sequence[Statement], inherited: Sequence[Statement], username: str, note: Note) -> list[Statement]:
    """Return the Denies of both, and the overlap of each pair of Allows."""
    found = [one for one in (*own, *inherited) if not one.is_allow]
    mine, theirs = ([_for_user(one, username) for one in side if one.is_allow] for side in (own, inherited))
    if sum(len(one.resources) for one in mine) * sum(len(one.resources) for one in theirs) > PAIRS_MAX:
        note(f"gets no permissions: its policy and its parent's make more than {PAIRS_MAX} pairs of resources")
        return found
    for one, other in product(mine, theirs):
        try:
            found += _overlap(one, other)
        except _Inexpressible as error:
            note(f"an Allow is left out: {error} cannot be combined with the policy {other.origin}")
    return found


def _for_user(statement: Statement, username: str) -> Statement:
    def filled(patterns: Patterns) -> Patterns:
        return frozenset(one.replace("${aws:username}", username) for one in patterns)

    conditions = frozenset(one._replace(values=filled(one.values)) for one in statement.conditions)
    return statement._replace(resources=filled(statement.resources), conditions=conditions)


def _overlap(one: Statement, other: Statement) -> Iterator[Statement]:
    names = expanded(one.actions) & expanded(other.actions)
    actions = next((side.actions for side in (one, other) if expanded(side.actions) == names), names)
    if not actions or not (resources := _common_resources(one, other)):
        return
    tests: dict[tuple[str, str], Patterns] = {}
    for operator, key, values in (*one.conditions, *other.conditions):
        tests[operator, key] = _common_values(operator, values, tests.get((operator, key), values))
    if all(tests.values()):
        conditions = frozenset(Condition(*test, values) for test, values in tests.items())
        excludes = one.excludes and other.excludes
        yield other._replace(actions=actions, resources=resources, excludes=excludes, conditions=conditions)


def _common_resources(one: Statement, other: Statement) -> Patterns:
    if one.excludes and other.excludes:
        return one.resources | other.resources
    common = common_patterns(one.resources, other.resources)
    if not (one.excludes or other.excludes):
        return common
    # Patterns with variables may overlap for some requests only.
    if common or any("${" in pattern for pattern in one.resources | other.resources):
        raise _Inexpressible("NotResource")
    return other.resources if one.excludes else one.resources


def _common_values(operator: str, one: Patterns, other: Patterns) -> Patterns:
    """Return the values of one condition that holds only where two with the same operator and key do."""
    if one == other or "Not" in operator:
        return one | other
    if "StringLike" in operator:
        return common_patterns(one, other)
    if operator in ("StringEquals", "Bool", "Null"):
        return one & other
    if operator == "IpAddress":
        pairs = product(*([ip_network(text, strict=False) for text in side] for side in (one, other)))
        return frozenset(str(a if a.prefixlen > b.prefixlen else b) for a, b in pairs if a.overlaps(b))
    raise _Inexpressible(f"the condition {operator}")


def common_patterns(ones: Patterns, others: Patterns) -> Patterns:
    """Return wildcard patterns for the texts that both sets match."""
    found = set(ones & others)
    try:
        for one, other in product(ones - others, others - ones):
            found |= _common(_TOKEN.findall(one), _TOKEN.findall(other))
    except RecursionError:
        raise _Inexpressible("a very long pattern") from None
    return frozenset(found)


def _common(one: list[str], other: list[str]) -> set[str]:
    @cache
    def rest(i: int, j: int) -> set[str]:
        """Return the patterns for what one[i:] and other[j:] both match."""
        if one[i:] in (["*"], other[j:]):
            return {"".join(other[j:])}
        if other[j:] == ["*"]:
            return {"".join(one[i:])}
        a = "".join(one[i : i + 1])
        b = "".join(other[j : j + 1])
        steps = []  # (what both consume, where each continues)
        if a == b == "*":
            steps = [("*", i + 1, j), ("*", i, j + 1)]
        elif a == "*":
            steps = [("", i + 1, j), (b, i, j + 1)]
        elif b == "*":
            steps = [("", i, j + 1), (a, i + 1, j)]
        elif a == b or ("?" in (a, b) and len(a) == len(b)):
            steps = [(b if a == "?" else a, i + 1, j + 1)]
        found = {head + tail for head, k, m in steps if k <= len(one) and m <= len(other) for tail in rest(k, m)}
        if len(found) > OVERLAPS_MAX:
            raise _Inexpressible("a pattern with many wildcards")
        return found

    return rest(0, 0)
