"""Who can undermine Object Lock. This is for warnings: it ignores conditions and Deny statements."""

from collections.abc import Iterable

from dynafs.core.access.actions import Action
from dynafs.core.access.key import AccessKey
from dynafs.core.access.policy.evaluation import facts_of
from dynafs.core.access.policy.request import Request
from dynafs.core.access.policy.statements import Policy
from dynafs.core.access.rights import Right

#: Each lets its holder remove locked versions, stop the locking of new ones, or give itself the others.
_ACTIONS = (Action.BYPASS_GOVERNANCE, Action.PUT_OBJECT_LOCK, Action.PUT_POLICY)
_NAMED_MAX = 3
_ADVICE = "A stolen key could destroy what the lock protects; give a backup program only read,write"


def is_lock_admin(key: AccessKey, bucket: str) -> bool:
    """Return whether a key's grants or its own policy may let it override the locks of a bucket."""
    if key.allows(Right.ADMIN, bucket):
        return True
    policy = key.parsed_policy
    return policy is not None and any(policy.allowing(facts_of(key, Request(one, bucket))) for one in _ACTIONS)


def key_warning(key: AccessKey, buckets: Iterable[str]) -> str:
    """Return the warning for a key that is admin of these locked buckets."""
    names = sorted(buckets)
    more = f" and {len(names) - _NAMED_MAX} more" if len(names) > _NAMED_MAX else ""
    how = "has admin" if key.allows(Right.ADMIN, names[0]) else "has, by its policy, permissions of an admin"
    noun = "buckets" if len(names) > 1 else "bucket"
    return (
        f"{key.id} {how} in the locked {noun} {', '.join(names[:_NAMED_MAX])}{more}, so it can "
        f"bypass governance retention or stop the locking of new versions. {_ADVICE}"
    )


def owner_warning(key_id: str, bucket: str) -> str:
    """Return the warning for the key that has created a locked bucket. No change of its grants helps."""
    return (
        f"{key_id} owns the locked bucket {bucket}, so it can bypass governance retention whatever its grants are. "
        "If a backup program has this key, revoke it, and give the program one with another id and only read,write"
    )


def policy_warning(policy: Policy, bucket: str) -> str:
    """Return the warning for the policy of a locked bucket, empty if it gives nobody power over the locks."""
    allowed = [one for one in _ACTIONS if one in policy.allows]
    return f"this policy allows {allowed[0].permission} in the locked bucket {bucket}. {_ADVICE}" if allowed else ""


def is_operator(key: AccessKey) -> bool:
    """Return whether a key manages keys. Locking a bucket names no such key: it could give itself admin anyway."""
    return key.allows(Right.OPERATE)
