"""Policy statements in a form that can be combined, and their JSON."""

import json
import re
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Any, NamedTuple

from dynafs.core.access.policy import parse_policy
from dynafs.core.access.policy.action_names import names_like
from dynafs.errors import PolicyInvalid

ARN = "arn:aws:s3:::"
Patterns = frozenset[str]
#: Adds a line to the report.
Note = Callable[[str], None]
_USER_VARIABLE = re.compile(r"\$(?=\{(?:aws:username|(?:jwt|ldap):\w+)\})")


class Condition(NamedTuple):
    """One test of a statement."""

    operator: str
    key: str
    values: Patterns


class Statement(NamedTuple):
    """A statement of a policy.

    excludes: the statement applies to everything except `resources`, as with NotResource.
    origin: the name of the MinIO policy that it comes from.
    is_public: whether it is for a bucket's policy, in which it names everyone.
    """

    is_allow: bool = True
    actions: Patterns = frozenset({"s3:*"})
    resources: Patterns = frozenset({f"{ARN}*"})
    excludes: bool = False
    conditions: frozenset[Condition] = frozenset()
    origin: str = ""
    is_public: bool = False


def expanded(actions: Iterable[str]) -> frozenset[str]:
    """Return the names of the actions that some patterns match."""
    return frozenset(name for pattern in actions for name in names_like(pattern))


def without_user(pattern: str) -> str | None:
    """Return a pattern for a stranger, for whom MinIO leaves a user's variables as text; None if it has others."""
    return None if "${" in _USER_VARIABLE.sub("", pattern) else _USER_VARIABLE.sub("${$}", pattern)


def is_supported(statement: Statement) -> bool:
    """Return whether dynafs understands all of a statement."""
    try:
        policy_text(statement)
    except PolicyInvalid:
        return False
    return True


@lru_cache(maxsize=4096)  # the members of a group share theirs
def policy_text(*statements: Statement) -> str:
    """Return a key's policy, empty for no statements. Raises PolicyInvalid."""
    # Statements that differ only in their resources are merged, so that a policy for each of many buckets fits.
    alike: dict[Statement, list[Statement]] = {}
    for one in statements:
        shared = one._replace(origin="", resources=one.resources if one.excludes else frozenset())
        alike.setdefault(shared, []).append(one)
    if not alike:
        return ""
    merged = [written(some) for some in alike.values()]
    text = json.dumps({"Version": "2012-10-17", "Statement": merged}, separators=(",", ":"), ensure_ascii=False)
    parse_policy(text)
    return text


def written(alike: list[Statement]) -> dict[str, Any]:
    """Return the JSON of one statement that merges some which differ only in their resources."""
    first = alike[0]
    origins = ", ".join(dict.fromkeys(one.origin for one in alike))
    found: dict[str, Any] = {
        "Sid": origins[:60],
        "Effect": "Allow" if first.is_allow else "Deny",
        **({"Principal": "*"} if first.is_public else {}),
        "Action": sorted(first.actions),
        "NotResource" if first.excludes else "Resource": sorted({name for one in alike for name in one.resources}),
    }
    for operator, key, values in sorted(first.conditions):
        found.setdefault("Condition", {}).setdefault(operator, {})[key] = sorted(values)
    return found
