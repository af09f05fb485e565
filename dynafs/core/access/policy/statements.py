"""Compiled policies, and which of their statements match a request."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import Literal, NamedTuple

from dynafs.core.access.actions import Action
from dynafs.core.access.policy.condition_keys import (
    AMBIGUOUS_KEYS,
    EXISTING_TAG,
    GROUPS,
    SOME_GROUPS,
    SOURCE_IP,
    UNKNOWN_ADDRESS,
)
from dynafs.core.access.policy.conditions import Condition
from dynafs.core.access.policy.decision import Origin
from dynafs.core.access.policy.patterns import Patterns, User
from dynafs.core.access.policy.request import ConditionFacts

EVERYONE = frozenset({"*"})
#: MinIO decides on these by `s3:PutBucketPolicy` for the object's bucket.
CHANGING_ACLS = (Action.PUT_FILE_ACL, Action.PUT_VERSION_ACL)
#: A client repeats its address and headers, and the time changes once a second.
_holds = lru_cache(maxsize=1024)(Condition.holds)


@dataclass(frozen=True, slots=True)
class Statement:
    """One compiled statement of a policy.

    index: its position in the policy, counted from 0.
    resources: returns its resource patterns for a given user.
    principals: the key ids or user names that it names, or `*`.
    starts, needle: every resource that it applies to begins with one of the starts and contains the needle. This lets
        most statements be skipped without a call.
    is_by_start: whether beginning with one of the starts is also sufficient.
    audience: whether it applies only to callers with a key, or only to those without; see `minio.marks`.
    unless: it does not apply to a request that one of these applies to.
    has_idle_actions: whether it also names actions of MinIO that give nothing, which older nodes cannot read.
    origin: its policy, once it has been joined with the statements of others.
    is_minio: whether it has MinIO's meaning.
    """

    index: int
    sid: str
    is_deny: bool
    actions: frozenset[Action]
    resources: Callable[[User], Patterns]
    excludes_resources: bool = False
    principals: frozenset[str] = EVERYONE
    excludes_principals: bool = False
    conditions: Sequence[Condition] = ()
    starts: tuple[str, ...] = ("",)
    needle: str = ""
    is_by_start: bool = False
    audience: Literal["", "keys", "strangers"] = ""
    unless: Sequence[Statement] = ()
    has_idle_actions: bool = False
    origin: Origin | None = None
    is_minio: bool = False

    @property
    def is_public(self) -> bool:
        """Whether it allows something to callers that it does not name, by Amazon's definition."""
        return not self.is_deny and "*" in self.principals and not any(one.names_callers for one in self.conditions)

    @property
    def reads_file_tags(self) -> bool:
        """Whether it depends on the tags of the stored file."""
        return any(test.key.startswith(EXISTING_TAG) for one in (self, *self.unless) for test in one.conditions)

    def may_concern(self, bucket: str) -> bool:
        """Return False if it certainly applies to nothing in a bucket."""
        start = f"{bucket}/"
        return any(start.startswith(one) or one.startswith(start) for one in self.starts)

    def matches(self, facts: ConditionFacts) -> bool | None:
        """Return whether it applies to a request for one of its actions, None if that is not known yet.

        For a caller with an unverified email, a Deny applies if it does with or without it, an Allow only if both.
        """
        found = self._matches(facts)
        if facts.as_claimed is None or found is self.is_deny:
            return found
        claimed = self._matches(facts.as_claimed)
        return claimed if claimed is None or claimed is self.is_deny else found

    def _matches(self, facts: ConditionFacts) -> bool | None:
        names = facts.denied_as if self.is_deny and not self.excludes_principals else facts.names
        if self.principals.isdisjoint(names) != self.excludes_principals:
            return False
        if self.audience and (self.audience == "keys") != bool(facts.user):
            return False
        if self.is_minio and facts.request.action in CHANGING_ACLS:
            found: bool | None = self.resources(facts.user).matches(facts.request.bucket)
        elif facts.resource is None:
            found = self.resources(facts.user).matches_below(f"{facts.request.bucket}/{facts.request.below or ''}")
        elif self.is_by_start:
            found = facts.resource.startswith(self.starts)
        else:
            found = self.resources(facts.user).matches(facts.resource)
        if found is self.excludes_resources:
            return False
        if self.conditions:
            holds = self._meets_conditions(facts)
            if holds is False:
                return False
            found = None if holds is None else found
        for other in self.unless:
            applies = facts.request.action in other.actions and other.matches(facts)
            if applies:
                return False
            found = None if applies is None else found
        return None if found is None else True

    def _meets_conditions(self, facts: ConditionFacts) -> bool | None:
        found: bool | None = True
        for condition in self.conditions:
            values = facts[condition.key]
            if values is None:
                found = None
            elif condition.is_on_tag:
                if not self._holds_for_tag(condition, values, facts):
                    return False
            elif condition.key == GROUPS and SOME_GROUPS in facts.claims:
                if not self._holds_for_some(condition, values, facts):
                    return False
            elif condition.key == SOURCE_IP and values[1:]:
                if not self._holds_for_addresses(values, facts):
                    return False
            elif self.is_minio and condition.key in (facts[AMBIGUOUS_KEYS] or ()):
                # Both spellings list the same, so a Deny applies if it does to one, and an Allow only if to both.
                results = [_holds(condition, one, facts.user) for one in ((), ("",))]
                if not (any(results) if self.is_deny else all(results)):
                    return False
            elif not _holds(condition, tuple(values), facts.user):
                return False
        return found

    def _holds_for_addresses(self, addresses: Sequence[str], facts: ConditionFacts) -> bool:
        """Return whether the conditions on the address count as met when any of several may be the client's.

        A Deny applies if it does to one of them, and an Allow only if it does to all.
        """
        if UNKNOWN_ADDRESS in addresses:
            return self.is_deny
        tests = [one for one in self.conditions if one.key == SOURCE_IP]
        results = (all(_holds(test, (address,), facts.user) for test in tests) for address in addresses)
        return any(results) if self.is_deny else all(results)

    def _holds_for_some(self, condition: Condition, known: Sequence[str], facts: ConditionFacts) -> bool:
        """Return whether a condition counts as met when only some of the caller's groups are known.

        Unless one of the known values settles it, a Deny applies and an Allow does not.
        """
        holds = _holds(condition, tuple(known) or ("",), facts.user)
        operator = condition.operator
        is_settled = operator.base == "Null" or (bool(known) and holds != operator.for_all)
        return holds if is_settled else self.is_deny

    def _holds_for_tag(self, condition: Condition, exact: Sequence[str], facts: ConditionFacts) -> bool:
        """Return whether a condition on a tag holds.

        A tag's name matches in any case, but a file can have both `class` and `Class`. No spelling evades a Deny. An
        Allow goes by the policy's own spelling, and without such a tag needs all the others to pass.
        """
        others = facts.in_other_cases(condition.key)
        if self.is_deny:
            return any(_holds(condition, tuple(values), facts.user) for values in (exact, *others))
        return all(
            _holds(condition, tuple(values), facts.user) for values in (others if others and not exact else [exact])
        )


class AdminRules(NamedTuple):
    """What a policy with MinIO's meaning says about the actions of MinIO's admin API.

    allows_all: whether it allows `admin:*` without a condition.
    denies: patterns of the actions that it may deny.
    reads: those that it allows without a condition, and that give `inspect`.
    """

    allows_all: bool = False
    denies: frozenset[str] = frozenset()
    reads: frozenset[str] = frozenset()

    def is_denied(self, action: str) -> bool:
        """Return whether it may deny an action."""
        return any(fnmatchcase(action.lower(), pattern.lower()) for pattern in self.denies)


NO_ADMIN_RULES = AdminRules()


class Policy:
    """A compiled policy.

    text: the document as it was given.
    is_readable: whether the text could be parsed, so that the statements are really its own.
    plain_text: the same JSON with the names of its fields in Amazon's spelling.
    is_minio: whether it was compiled by MinIO's rules, at least in part, so that Amazon's may refuse the text.
    """

    def __init__(
        self,
        text: str,
        statements: Sequence[Statement],
        *,
        is_readable: bool = True,
        plain_text: str = "",
        is_minio: bool = False,
        admin: AdminRules = NO_ADMIN_RULES,
    ) -> None:
        self.admin = admin
        self.text = text
        self.plain_text = plain_text or text
        self.is_minio = is_minio
        self.statements = statements
        self.is_readable = is_readable
        self.is_public = any(one.is_public for one in statements)
        self.has_deny = any(one.is_deny for one in statements)
        self.has_idle_actions = any(one.has_idle_actions for one in statements)
        self.reads_file_tags = any(one.reads_file_tags for one in statements)
        self.condition_keys = frozenset(test.key for one in statements for test in one.conditions)
        self.denies: dict[Action, list[Statement]] = {}
        self.allows: dict[Action, list[Statement]] = {}
        for one in statements:
            for action in one.actions:
                (self.denies if one.is_deny else self.allows).setdefault(action, []).append(one)

    def denying(self, facts: ConditionFacts) -> Statement | None:
        """Return the first Deny that certainly applies."""
        for one in _candidates(self.denies, facts):
            if one.matches(facts):
                return one
        return None

    def allowing(self, facts: ConditionFacts, *, skips_public: bool = False) -> Statement | None:
        """Return the first Allow that may apply."""
        for one in _candidates(self.allows, facts):
            if one.matches(facts) is not False and not (skips_public and one.is_public):
                return one
        return None

    def needs_tags(self, facts: ConditionFacts) -> bool:
        """Return whether the tags of the file can change the result."""
        action = facts.request.action
        return any(
            action in one.actions and one.reads_file_tags and one.matches(facts) is None for one in self.statements
        )


def _candidates(by_action: Mapping[Action, Sequence[Statement]], facts: ConditionFacts) -> Sequence[Statement]:
    found = by_action.get(facts.request.action, ())
    resource = facts.resource
    if resource is None:
        return found
    return [one for one in found if one.needle in resource and resource.startswith(one.starts)]
