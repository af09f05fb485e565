"""The decision on a request: any Deny wins, then any grant or Allow suffices, and all else is refused.

A session or a service account gets the decision of its parents, unless its own policy does not allow the request.
"""

from dynafs.core.access.actions import Action
from dynafs.core.access.derived import DerivedKey
from dynafs.core.access.key import ROOT_KEY, AccessKey
from dynafs.core.access.policy.bucket_rules import NO_RULES, BucketRules
from dynafs.core.access.policy.condition_keys import JWT, JWT_KEYS
from dynafs.core.access.policy.decision import Decision, Source
from dynafs.core.access.policy.request import ConditionFacts, Request
from dynafs.core.access.policy.statements import Policy, Statement
from dynafs.core.access.rights import IN_BUCKETS, Right
from dynafs.core.access.session import SessionKey, is_owner

#: Operators always may take these, so that no policy can lock them out.
_ON_POLICIES = (Action.GET_POLICY, Action.PUT_POLICY, Action.DELETE_POLICY)
#: Clients ask these of a bucket before they use a folder in it.
_PROBES = (Action.HEAD_BUCKET, Action.GET_LOCATION, Action.GET_VERSIONING)
_OPERATOR = Decision(is_allowed=True, source="operator")
_OWNER = Decision(is_allowed=True, source="owner")
UNMATCHED = Decision(is_allowed=False, source="default")
_BEYOND_SESSION = Decision(is_allowed=False, source="session")
_BEYOND_ACCOUNT = Decision(is_allowed=False, source="account")


def evaluate(
    key: AccessKey, request: Request, rules: BucketRules = NO_RULES, everyone: AccessKey | None = None, maker: str = ""
) -> Decision:
    """Decide whether a key may make a request.

    everyone: the anonymous key, whose grants are the buckets' ACLs.
    maker: the id of the key that owns the bucket.
    """
    action = request.action
    own = key.parsed_policy
    if action in _ON_POLICIES and key.allows(Right.OPERATE):
        return _OPERATOR
    if own is None and rules.policy is None and not isinstance(key, DerivedKey):
        return _granted(key, request, everyone, maker) or UNMATCHED
    facts = facts_of(key, request)
    if own and (found := own.denying(facts)):
        return decided_by("key_policy", found)
    if rules.policy and (found := rules.policy.denying(facts)):
        return decided_by("bucket_policy", found)
    if isinstance(key, DerivedKey) and (refusal := _beyond_limit(key, facts)):
        return refusal
    return _granted(key, request, everyone, maker) or allowed_by_policies(facts, own, rules)


def facts_of(key: AccessKey, request: Request) -> ConditionFacts:
    """Return what statements see of a key's request."""
    facts = ConditionFacts(request, key.id, "" if key.is_anonymous else key.username or key.id)
    if isinstance(key, DerivedKey):
        facts.names += key.principals
        facts.denied_as += key.denied_as
        if isinstance(key, SessionKey) and key.session.terms.claims:
            facts.add_claims(key.session.terms.claims)
    elif key.is_role:  # a role makes no requests: this is `dynafs key check`
        facts.add_claims({name.removeprefix(JWT): request.context(name) or () for name in JWT_KEYS})
    return facts


def _beyond_limit(key: DerivedKey, facts: ConditionFacts) -> Decision | None:
    action = facts.request.action
    refusal = _BEYOND_SESSION if isinstance(key, SessionKey) else _BEYOND_ACCOUNT
    if action is Action.MANAGE_KEYS and refusal is _BEYOND_SESSION:
        return refusal
    if key.limit is None:
        return None
    if key.limit.has_deny and (found := key.limit.denying(facts)):
        return decided_by(refusal.source, found)
    return None if action.right in (Right.ANY, Right.OPEN) or key.limit.allowing(facts) else refusal


def decided_by(source: Source, statement: Statement) -> Decision:
    """Return the decision of a statement."""
    return Decision(not statement.is_deny, source, statement.index, statement.sid, origin=statement.origin)


def is_reserved(action: Action) -> bool:
    """Return whether an action is one that no policy can allow without a key.

    A careless `s3:*` for everyone must not hand the bucket's access settings and locks to strangers.
    """
    return action in _ON_POLICIES or (action.needs_key and action.right is Right.ADMIN)


def _granted(key: AccessKey, request: Request, everyone: AccessKey | None, maker: str) -> Decision | None:
    action = request.action
    if key is ROOT_KEY:
        return _OPERATOR
    if action.needs_key and key.is_anonymous:
        return None
    if action.right not in IN_BUCKETS:
        source: Source = "default" if action.right in (Right.ANY, Right.OPEN) else "grant"
        return Decision(is_allowed=True, source=source) if key.allows(action.right) else None
    for holder in (key, None if action.needs_key else everyone):
        if holder is not None and (scope := _scope(holder, request)):
            return Decision(is_allowed=True, source="acl" if holder.is_anonymous else "grant", scope=scope)
    return _OWNER if is_owner(key, request.bucket, maker) else None


def _scope(key: AccessKey, request: Request) -> str | None:
    action = request.action
    bucket = request.bucket
    if scope := key.granting(action.right, bucket, None if action.target == "bucket" else request.path):
        return scope
    for folder, rights in key.folders_in(bucket).items():
        if action in _PROBES or (request.is_early and action.right in rights):
            return f"{bucket}/{folder}"
    return None


def allowed_by_policies(facts: ConditionFacts, own: Policy | None, rules: BucketRules) -> Decision:
    """Decide a request that no Deny refuses and no grant allows."""
    action = facts.request.action
    policy = rules.policy
    if own and (found := own.allowing(facts)):
        return decided_by("key_policy", found)
    if policy is None or (not facts.user and is_reserved(action)):
        return UNMATCHED
    if found := policy.allowing(facts, skips_public=rules.is_restricted or action is Action.USE_TRASH):
        return decided_by("bucket_policy", found)
    if rules.is_restricted and (found := policy.allowing(facts)):
        return decided_by("public_access_block", found)._replace(is_allowed=False)
    return UNMATCHED
