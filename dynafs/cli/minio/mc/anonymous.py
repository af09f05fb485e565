"""How `anonymous set` changes a bucket policy.

MinIO's client merges the prefixes of a bucket into shared statements, and such policies arrive with an old volume. So
a statement is taken apart into grants, and only the grants of the target are replaced.
"""

from collections import defaultdict
from typing import Any, NamedTuple

Statement = dict[str, Any]

_READ = ("s3:GetObject",)
_WRITE = ("s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts")
#: {level of access: its actions on objects}
LEVELS = {"none": (), "private": (), "download": _READ, "upload": _WRITE, "public": _READ + _WRITE}
_EVERYONE = ("*", {"AWS": "*"}, {"AWS": ["*"]})
_PLAIN_ELEMENTS = {"Sid", "Effect", "Principal", "Action", "Resource", "Condition"}


class Grant(NamedTuple):
    """One action on one resource for everyone. listed: if not empty, the prefix that a listing must have."""

    action: str
    resource: str
    listed: str = ""


def with_access(statements: list[Statement], bucket: str, prefix: str, level: str) -> list[Statement]:
    """Return the statements of a policy in which a prefix has this level of access."""
    arn = f"arn:aws:s3:::{bucket}"
    before = {grant for statement in statements for grant in _grants_in(statement)}
    after = (before - _grants_for(arn, prefix, "public")) | _grants_for(arn, prefix, level)
    # All prefixes share these actions on the bucket, so one goes only with the last prefix that needs it.
    for shared, reasons in (("s3:GetBucketLocation", _READ + _WRITE), ("s3:ListBucketMultipartUploads", _WRITE)):
        was_needed, is_needed = (any(one.action in reasons for one in grants) for grants in (before, after))
        if is_needed or (prefix and not was_needed):
            after |= before & {Grant(shared, arn)}
    kept = [statement for statement in statements if _grants_in(statement) <= after]
    return kept + _statements_for(after.difference(*map(_grants_in, kept)))


def is_public(statement: Statement) -> bool:
    """Return whether a statement allows something without a key."""
    return statement.get("Effect") == "Allow" and statement.get("Principal") in _EVERYONE


def as_list(value: Any) -> list[Any]:
    """Return an element of a policy, which may be one value or several."""
    return value if isinstance(value, list) else [value]


def _grants_for(arn: str, prefix: str, level: str) -> set[Grant]:
    grants = {Grant(action, f"{arn}/{prefix}*") for action in LEVELS[level]}
    if grants:
        grants.add(Grant("s3:GetBucketLocation", arn))
    if "s3:GetObject" in LEVELS[level]:
        grants.add(Grant("s3:ListBucket", arn, prefix))
    if "s3:PutObject" in LEVELS[level]:
        grants.add(Grant("s3:ListBucketMultipartUploads", arn))
    return grants


def _grants_in(statement: Statement) -> set[Grant]:
    """Return no grants for a statement that they cannot express, so that it stays as it is."""
    if not is_public(statement) or statement.keys() - _PLAIN_ELEMENTS:
        return set()
    prefixes = [""]
    if condition := statement.get("Condition"):
        listed = condition.get("StringEquals", {}).get("s3:prefix", "")
        prefixes = as_list(listed)
        if condition != {"StringEquals": {"s3:prefix": listed}} or "" in prefixes:
            return set()
    actions = as_list(statement.get("Action", []))
    resources = as_list(statement.get("Resource", []))
    return {Grant(action, resource, prefix) for action in actions for resource in resources for prefix in prefixes}


def _statements_for(grants: set[Grant]) -> list[Statement]:
    actions: dict[tuple[str, str], list[str]] = defaultdict(list)
    for grant in sorted(grants):
        actions[grant.resource, grant.listed].append(grant.action)
    return [
        {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": names, "Resource": [resource]}
        | ({"Condition": {"StringEquals": {"s3:prefix": [listed]}}} if listed else {})
        for (resource, listed), names in actions.items()
    ]
