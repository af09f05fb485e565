"""What a bucket's policy allows requests without a key, and how to take that from them alone.

This differs from `Statement.is_public`, which is Amazon's notion: a statement for one network is not public there,
though it asks for no key, and one for all keys is.
"""

import json
from dataclasses import replace
from typing import Any, NamedTuple

from dynafs.core.access.actions import Action
from dynafs.core.access.key import ANONYMOUS_ID, AccessKey
from dynafs.core.access.policy.bucket_rules import BucketRules
from dynafs.core.access.policy.condition_keys import CALLER_KEYS, JWT_KEYS
from dynafs.core.access.policy.document import POLICY_SIZE_BYTES_MAX
from dynafs.core.access.policy.evaluation import facts_of, is_reserved
from dynafs.core.access.policy.parser import ARN_START, parse_policy
from dynafs.core.access.policy.patterns import resolvable
from dynafs.core.access.policy.request import Request
from dynafs.core.access.policy.statements import Policy, Statement
from dynafs.core.access.rights import Right

_VISITOR = AccessKey(id=ANONYMOUS_ID)
_TYPE = "aws:PrincipalType"
_WITH_KEY = "User"


class Opening(NamedTuple):
    """A statement that admits requests without a key.

    written: the statement's JSON.
    resources: its resources without the start of their ARN, or `*` if it names only exceptions.
    actions: the names of the actions that it allows without a key.
    """

    statement: Statement
    written: dict[str, Any]
    resources: list[str]
    actions: list[str]


def openings(bucket: str, policy: Policy) -> list[Opening]:
    """Return the statements that may allow a request without a key. A Deny can still refuse it."""
    if not policy.is_readable:  # it denies everything, and its text has other statements
        return []
    found = []
    listed = _listed(json.loads(policy.plain_text)["Statement"])
    for statement in policy.statements:
        written = listed[statement.index]
        if actions := dict.fromkeys(one.permission for one in _visitor_actions(bucket, statement)):
            resources = [one.removeprefix(ARN_START) for one in resolvable(_listed(written.get("Resource", "*")), "")]
            found.append(Opening(statement, written, resources, [*actions]))
    return found


def admits_visitors(bucket: str, rules: BucketRules) -> bool:
    """Return whether a statement that is in effect may allow a request without a key, if only from one network."""
    statements = rules.policy.statements if rules.policy else ()
    return any(not rules.suspends(one) and _visitor_actions(bucket, one) for one in statements)


def _visitor_actions(bucket: str, statement: Statement) -> list[Action]:
    if statement.is_deny:
        return []
    # Some request may meet any other condition: from that address, or at that time.
    loosened = replace(statement, conditions=[one for one in statement.conditions if one.key in CALLER_KEYS + JWT_KEYS])
    return [
        action
        for action in Action
        if action in statement.actions
        and action.target != "cluster"
        and not is_reserved(action)
        and loosened.matches(facts_of(_VISITOR, Request(action, bucket))) is not False
    ]


def for_keys_only(bucket: str, policy: Policy) -> tuple[str, set[int]]:
    """Return the text of a policy without its `openings`, and the indexes of those that it has lost altogether.

    An opening gets the condition that the caller has a key. It is removed if it admits no key, and all are if the
    policy has no room for the conditions, or follows MinIO's rules. The text is empty if no statement remains.
    """
    document = json.loads(policy.plain_text)
    statements = dict(enumerate(_listed(document["Statement"])))
    narrowed = {one.statement.index: _needing_key(one.written) for one in openings(bucket, policy)}
    text = _text(document, statements | narrowed)
    if policy.is_minio or len(text.encode()) > POLICY_SIZE_BYTES_MAX:
        narrowed = dict.fromkeys(narrowed)
        text = _text(document, statements | narrowed)
    removed = {index for index, one in narrowed.items() if one is None}
    if text and not policy.is_minio:
        parse_policy(text, bucket, is_stored=True)
    return text, removed


def _needing_key(written: dict[str, Any]) -> dict[str, Any] | None:
    conditions = written.get("Condition", {})
    equal = conditions.get("StringEquals", {})
    if _WITH_KEY not in _listed(equal.get(_TYPE, _WITH_KEY)):
        return None
    return {**written, "Condition": {**conditions, "StringEquals": {**equal, _TYPE: _WITH_KEY}}}


def _text(document: dict[str, Any], statements: dict[int, Any]) -> str:
    document = {**document, "Statement": [one for one in statements.values() if one is not None]}
    if not document["Statement"]:
        return ""
    text = json.dumps(document, ensure_ascii=False, indent=2)
    fits = len(text.encode()) <= POLICY_SIZE_BYTES_MAX
    return text if fits else json.dumps(document, ensure_ascii=False, separators=(",", ":"))


def _listed(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]


def opens_files(bucket: str, policy: Policy | None) -> bool:
    """Return whether a policy lets requests without a key read some file."""
    return policy is not None and any(Action.GET_FILE in one.statement.actions for one in openings(bucket, policy))


def grants_files(key: AccessKey, bucket: str) -> bool:
    """Return whether a key's grants let it read some file of a bucket."""
    return any(Right.GET in rights for rights in (key.rights_in(bucket), *key.folders_in(bucket).values()))
