"""What a bucket's settings say about access."""

from collections.abc import Mapping
from typing import NamedTuple

import msgspec

from dynafs.access.policy.parser import stored_policy
from dynafs.access.policy.statements import Policy
from dynafs.files.acl_controls import switches_of

#: The bucket's setting with the text of its policy, as a JSON string.
POLICY = "access_policy"


class BucketRules(NamedTuple):
    """is_restricted: RestrictPublicBuckets is on."""

    policy: Policy | None = None
    is_restricted: bool = False

    @property
    def is_public(self) -> bool:
        """Whether the policy has a public statement that is in effect."""
        return self.policy is not None and self.policy.is_public and not self.is_restricted

    @property
    def has_deny(self) -> bool:
        """Whether the policy can overrule a grant."""
        return self.policy is not None and self.policy.has_deny


NO_RULES = BucketRules()


def policy_text(settings: Mapping[str, str], name: str = POLICY) -> str:
    """Return a bucket's policy as it was given, empty if it has none."""
    return msgspec.json.decode(settings.get(name, '""'), type=str)


def rules_of(bucket: str, settings: Mapping[str, str]) -> BucketRules:
    """Return the rules in a bucket's settings."""
    if POLICY not in settings:
        return NO_RULES
    return BucketRules(stored_policy(policy_text(settings), bucket), "RestrictPublicBuckets" in switches_of(settings))
