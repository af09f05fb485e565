"""What a role allows some user of its provider, whose claims are not known.

A statement that depends on the user gets wildcards for its variables, and a condition whose value no request has. So
it may apply wherever it applies to some user, and never applies for certain.
"""

from dataclasses import replace

from msgspec.structs import asdict

from dynafs.core.access.derived import ResolvedKey
from dynafs.core.access.key import AccessKey
from dynafs.core.access.policy.condition_keys import JWT, SINGLE_CLAIMS
from dynafs.core.access.policy.conditions import Condition, Operator
from dynafs.core.access.policy.patterns import Pattern, Patterns, fixed_start, has_user_variable, substituted
from dynafs.core.access.policy.statements import Policy, Statement

#: The key of that condition.
CLAIMS = "claims"
#: Begins the name of a web identity.
WEB_USER = "sso:"
_UNKNOWN = Condition(Operator.parse("StringEquals"), CLAIMS, [""])
_WILDCARDS = ("*",) * (1 + len(SINGLE_CLAIMS))


def for_any_holder(role: AccessKey) -> AccessKey:
    """Return a role with `policy_for_any_holder`."""
    policy = role.parsed_policy
    return ResolvedKey(**asdict(role), inherited=policy and policy_for_any_holder(policy, role.id))


def policy_for_any_holder(policy: Policy, role_id: str) -> Policy:
    """Return a policy as it may apply to the users of a role."""
    return Policy(policy.text, [_loosened(one, role_id) for one in policy.statements])


def _loosened(statement: Statement, role_id: str) -> Statement:
    patterns = statement.resources(_WILDCARDS)
    has_variables = patterns is not statement.resources("")
    names_users = any(one.startswith(WEB_USER) for one in statement.principals)
    is_named = not statement.principals.isdisjoint(("*", role_id))
    personal = [*filter(_is_personal, statement.conditions)]
    if not (has_variables or personal or (names_users and not is_named)):
        return statement
    if has_variables:
        patterns = Patterns(() if statement.excludes_resources else (Pattern(one.text) for one in patterns.all))
    conditions = [one for one in statement.conditions if one not in personal]
    for one in personal:
        if one.key == "s3:prefix" and one.operator.base != "StringEqualsIgnoreCase" and not one.operator.is_negated:
            texts = [substituted(text, _WILDCARDS) for text in one.texts]
            conditions.append(Condition(one.operator._replace(base="StringLike"), one.key, texts))
    principals = statement.principals
    if (names_users or is_named) and not (statement.excludes_principals or statement.is_public):
        principals = frozenset({role_id})  # it must not become public by losing the condition that names its users
    return replace(statement, resources=lambda _: patterns, principals=principals, conditions=[*conditions, _UNKNOWN])


def _is_personal(condition: Condition) -> bool:
    if condition.key in ("aws:username", "aws:userid"):
        return any(WEB_USER.startswith(fixed_start(text)[: len(WEB_USER)]) for text in condition.texts)
    return condition.key.startswith(JWT) or any(map(has_user_variable, condition.texts))
