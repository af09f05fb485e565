"""What the mirror has to know of a bucket policy, which may use anything that its store accepts. Pure."""

import json
import re
from fnmatch import fnmatchcase

from dynafs.mirror.report import MirrorFailed
from dynafs.mirror.s3.documents import Document, at, each, normalized

_COPYING = ("putobject", "putobjecttagging", "putobjectretention", "putobjectlegalhold", "deleteobject")


def parsed(policy: str) -> Document:
    """Return a policy in one spelling. Raises MirrorFailed."""
    try:
        found = json.loads(policy, object_hook=lambda one: "*" if one in ({"AWS": "*"}, {"AWS": ["*"]}) else one)
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise MirrorFailed("the policy is not JSON")
    return found


def renamed(policy: str, old: str, new: str) -> str:
    """Return a policy whose resources name another bucket."""
    return re.sub(rf'(?<="arn:aws:s3:::){re.escape(old)}(?=["/*\\])', new, policy)


def placeholder(bucket: str) -> str:
    """Return a policy that allows and denies nothing. One without statements is invalid."""
    statement = {
        "Sid": "AllowsNothing",
        "Effect": "Allow",
        "Principal": {"AWS": "nobody"},
        "Action": "s3:GetBucketLocation",
        "Resource": f"arn:aws:s3:::{bucket}",
        "Condition": {"StringEquals": {"aws:PrincipalType": "Nobody"}},
    }
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def statements(policy: str | None, effect: str) -> list[Document]:
    """Return the statements with an effect, without their names."""
    found = each(parsed(policy).get("Statement")) if policy else []
    return [one | {"Sid": ""} for one in found if has_effect(one, effect)]


def has_effect(statement: Document, effect: str) -> bool:
    """Return whether a statement has this effect, in any spelling."""
    return str(at(statement, "Effect")).lower() == effect.lower()


def is_for_everyone(statement: Document) -> bool:
    """Return whether its principal may include requests without a key."""
    return "NotPrincipal" in statement or "*" in json.dumps(statement.get("Principal"))


def is_public(policy: str | None) -> bool:
    """Return whether it may allow something to everyone."""
    return any(map(is_for_everyone, statements(policy, "Allow")))


def has_all(policy: str | None, other: str | None, effect: str) -> bool:
    """Return whether a policy has all of another's statements with an effect."""
    own = [normalized(one) for one in statements(policy, effect)]
    return all(normalized(one) in own for one in statements(other, effect))


def may_deny_copying(policy: str) -> bool:
    """Return whether it may refuse a write of the mirror."""
    return any(
        "NotAction" in one or fnmatchcase(f"s3:{action}", str(pattern).lower())
        for one in statements(policy, "Deny")
        for pattern in each(one.get("Action", ""))
        for action in _COPYING
    )
