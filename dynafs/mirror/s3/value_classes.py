"""Divides the values of one property of a request into the classes that a set of tests can tell apart. Pure.

Each function returns {test: a mask with one bit for each class that passes it}, and the mask of all classes.
"""

from collections.abc import Collection, Iterable, Mapping
from functools import lru_cache

from dynafs.core.access.policy.action_names import S3_ACTIONS, names_like

#: Patterns with many inner wildcards have exponentially many states. This limits the places that are visited in them.
STEPS_MAX = 1_000_000
Masks = tuple[dict[str, int], int]
#: (pattern, how much of it has matched)
_Place = tuple[str, int]


def of_actions(patterns: Collection[str]) -> Masks:
    """Classify the names of actions. A pattern for actions of other stores stands for one more action."""
    names = {name.lower() for name in S3_ACTIONS} | {one for one in patterns if not names_like(one)}
    matched = {one: {name.lower() for name in names_like(one)} or {one} for one in patterns}
    classes = ([one for one in patterns if name in matched[one] or one in ("*", "s3:*")] for name in names)
    return _masks(patterns, classes)


def of_ranges(ranges: Mapping[str, tuple[float, float]], lowest: float, end: float) -> Masks:
    """Classify numbers. A range includes its start, and excludes its end."""
    starts = {lowest, *(bound for bounds in ranges.values() for bound in bounds)} - {end}
    return _masks(ranges, ([one for one, (low, high) in ranges.items() if low <= start < high] for start in starts))


@lru_cache(maxsize=32)  # a pass compares the same policies many times
def of_patterns(patterns: frozenset[str]) -> Masks | None:
    """Classify texts by patterns with `*` and `?`. If that takes too long, leave out those with inner stars."""
    return _run_patterns(patterns) or _run_patterns([one for one in patterns if "*" not in one[:-1]])


def _run_patterns(patterns: Collection[str]) -> Masks | None:
    """Run all patterns at once. Return None if that takes too long."""
    pending = [_past_stars((one, 0) for one in patterns)]
    states = set(pending)
    steps = 0
    while pending:
        places = [(one, at) for one, at in pending.pop() if at < len(one)]
        for character in {one[at] for one, at in places} | {"?"}:  # a wildcard stands for any other character
            state = _past_stars((one, at + (one[at] != "*")) for one, at in places if one[at] in ("*", "?", character))
            steps += len(state)
            if state not in states:
                states.add(state)
                pending.append(state)
        if steps > STEPS_MAX:
            return None
    return _masks(patterns, ([one for one, at in state if at == len(one)] for state in states))


def _past_stars(places: Iterable[_Place]) -> frozenset[_Place]:
    """Add the places that follow if stars match nothing."""
    return frozenset((one, to) for one, at in places for to in range(at, len(one) - len(one[at:].lstrip("*")) + 1))


def _masks(tests: Iterable[str], classes: Iterable[Iterable[str]]) -> Masks:
    masks = dict.fromkeys(tests, 0)
    distinct = set(map(frozenset, classes))
    for bit, passed in enumerate(distinct):
        for test in passed:
            masks[test] |= 1 << bit
    return masks, (1 << len(distinct)) - 1
