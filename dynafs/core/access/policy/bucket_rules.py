"""What a bucket's settings say about access."""

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple, get_args

import msgspec

from dynafs.core.access.minio.marks import UNMARKED, Mark, PolicyRules, parse_bucket_policy
from dynafs.core.access.policy.parser import stored_policy, unreadable_policy
from dynafs.core.access.policy.statements import Policy, Statement
from dynafs.core.files import acls
from dynafs.core.files.acl_controls import switches_of
from dynafs.errors import PolicyInvalid

#: The bucket's setting with the text of its policy, as a JSON string.
POLICY = "access_policy"
#: The settings with the fields of its `Mark`, in the same form. A mark that was lifted stays, as "amazon".
POLICY_RULES = "policy_rules"
MINIO_POLICY = "minio_policy"


class BucketRules(NamedTuple):
    """The policy and the ACL settings of a bucket.

    is_restricted: whether RestrictPublicBuckets is on.
    file_acls: how the bucket treats the ACLs of files, or None if it has never followed them.
    was_opened_by_acl: whether the bucket has had a public ACL.
    """

    policy: Policy | None = None
    is_restricted: bool = False
    file_acls: acls.AclMode | None = None
    acl_block: acls.AclBlock = ""
    was_opened_by_acl: bool = False

    @property
    def follows_acls(self) -> bool:
        """Whether the ACLs of files count."""
        return self.file_acls not in (None, "off")

    @property
    def hides_old_versions(self) -> bool:
        """Whether public grants open only current versions. Otherwise a file would stay public by its earlier ones."""
        return self.follows_acls or self.was_opened_by_acl

    @property
    def has_public_files(self) -> bool:
        """Whether `public-read` opens a file."""
        return self.file_acls == "on" and not self.acl_block

    @property
    def is_public(self) -> bool:
        """Whether the policy has a public statement that is in effect."""
        return self.policy is not None and self.policy.is_public and not self.is_restricted

    @property
    def has_deny(self) -> bool:
        """Whether the policy can overrule a grant."""
        return self.policy is not None and self.policy.has_deny

    def suspends(self, statement: Statement) -> bool:
        """Return whether RestrictPublicBuckets keeps a statement of the policy from allowing anything."""
        return self.is_restricted and statement.is_public


NO_RULES = BucketRules()


def policy_text(settings: Mapping[str, str], name: str = POLICY) -> str:
    """Return a bucket's policy as it was given, empty if it has none."""
    return msgspec.json.decode(settings.get(name, '""'), type=str)


def mark_of(settings: Mapping[str, str]) -> Mark:
    """Return the mark in a bucket's settings."""
    if POLICY_RULES not in settings:
        return UNMARKED
    return Mark(msgspec.json.decode(settings[POLICY_RULES]), policy_text(settings, MINIO_POLICY))


@lru_cache(maxsize=4096)
def _marked_policy(text: str, bucket: str, mark: Mark) -> Policy:
    """Like `stored_policy`, under a mark."""
    with suppress(PolicyInvalid):
        if mark.rules in get_args(PolicyRules):
            return parse_bucket_policy(text, bucket, mark, is_stored=True)
    return unreadable_policy(text)


def rules_of(bucket: str, settings: Mapping[str, str]) -> BucketRules:
    """Return the rules in a bucket's settings."""
    rules = NO_RULES
    if POLICY in settings:
        text = policy_text(settings)
        mark = mark_of(settings)
        policy = stored_policy(text, bucket) if mark is UNMARKED else _marked_policy(text, bucket, mark)
        rules = BucketRules(policy, "RestrictPublicBuckets" in switches_of(settings))
    if acls.has_mode(settings):
        rules = rules._replace(
            file_acls=acls.mode_of(settings),
            acl_block=acls.block_of(settings),
            was_opened_by_acl=acls.was_opened_by_acl(settings),
        )
    return rules
