"""What a key may do apart from any one bucket, so that a client offers it nothing else."""

import re
from contextlib import suppress
from itertools import product

from dynafs.core.access.actions import Action
from dynafs.core.access.derived import limit_of
from dynafs.core.access.key import AccessKey
from dynafs.core.access.policy.condition_keys import RequestContext
from dynafs.core.access.policy.evaluation import evaluate, facts_of
from dynafs.core.access.policy.request import Request
from dynafs.core.access.policy.statements import Policy
from dynafs.core.access.teams.authority import Chore, check_authority
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.errors import Forbidden

_ON_CLUSTER = (Action.INSPECT, Action.OPERATE, Action.MANAGE_KEYS)
#: Stands for a wildcard. It is a name that a Deny is unlikely to single out.
_FILLER = "0"
#: Of the names that one policy suggests. Pairs of them are tried.
_EXAMPLES_MAX = 32


def abilities(key: AccessKey, context: RequestContext, now_ms: int) -> tuple[str, ...]:
    """Return the names of the actions that a key may take on the cluster, on its own credentials, or on some bucket."""

    def allows(action: Action, bucket: str = "") -> bool:
        return evaluate(key, Request(action, bucket, None, context, now_ms)).is_allowed

    found = [one.permission for one in _ON_CLUSTER if allows(one)]
    if any(BUCKET_PATTERN.fullmatch(name) and allows(Action.CREATE_BUCKET, name) for name in _names_to_create(key)):
        found.append(Action.CREATE_BUCKET.permission)
    for chore in Chore:
        with suppress(Forbidden):
            check_authority(key, chore, key.id)
            found.append(chore.value)
    return tuple(found)


def _names_to_create(key: AccessKey) -> set[str]:
    """Return examples of the buckets that a key's grants and policies may let it create."""
    granted = [scope.replace("*", _FILLER) for scope, held in key.grants.items() if {"create", "admin"} & set(held)]
    own = [*granted[:_EXAMPLES_MAX], *_examples(key, key.parsed_policy)]
    limited = _examples(key, limit_of(key))
    # A service account needs a name that fits two patterns, such as team-* and *-test.
    joined = (name for one, other in product(own, limited) for name in (one + other, other + one))
    return {_FILLER, *own, *limited, *joined}


def _examples(key: AccessKey, policy: Policy | None) -> list[str]:
    user = facts_of(key, Request(Action.CREATE_BUCKET, "")).user
    statements = policy.allows.get(Action.CREATE_BUCKET, ()) if policy else ()
    names = (re.sub(r"[*?]", _FILLER, pattern.text) for one in statements for pattern in one.resources(user).all)
    return [name for name in names if "/" not in name][:_EXAMPLES_MAX]
