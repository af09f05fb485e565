"""Groups, named policies and service accounts."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.api.keys import Key, KeyId, KeyName, PolicyNames, Secret
from dynafs.api.scalars import UnixMs
from dynafs.core.access.teams.records import DESCRIPTION_SIZE_MAX

#: Keys that one request adds to a group, or removes from it.
MEMBERS_AT_ONCE_MAX = 1000

#: Whose meaning a policy has.
Rules = Literal["amazon", "minio"]
Description = Annotated[str, Meta(max_length=DESCRIPTION_SIZE_MAX)]
Members = Annotated[tuple[KeyId, ...], Meta(max_length=MEMBERS_AT_ONCE_MAX)]


class Group(msgspec.Struct, frozen=True):
    """A group of keys, which all get its policies.

    members: the ids of its keys.
    is_disabled: a disabled group allows nothing, but its Deny statements still apply.
    has_deny: whether one of its policies has a Deny, which leaving or deleting the group lifts.
    from_minio: whether its members lose all their permissions while it is disabled, as in MinIO.
    """

    name: str
    created_unix_ms: UnixMs
    members: tuple[str, ...]
    policies: tuple[str, ...]
    is_disabled: bool
    has_deny: bool
    from_minio: bool
    disabled_members: tuple[str, ...] = ()
    expired_members: tuple[str, ...] = ()


class Groups(msgspec.Struct, frozen=True):
    """All groups, by name."""

    groups: list[Group]


class MemberChange(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The ids of the keys that join a group, and of those that leave it."""

    add: Members = ()
    remove: Members = ()


class NamedPolicy(msgspec.Struct, frozen=True):
    """A policy that keys and groups share.

    policy: its JSON text.
    is_built_in: whether every store has a policy of this name. It can be replaced, but not deleted.
    key_ids, groups: the keys and groups to which it is attached.
    """

    name: str
    policy: str
    rules: Rules
    is_built_in: bool
    key_ids: tuple[str, ...]
    groups: tuple[str, ...]


class NamedPolicies(msgspec.Struct, frozen=True):
    """All named policies, by name."""

    policies: list[NamedPolicy]


class NamedPolicyText(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The JSON text of a named policy.

    rules: if it is null, a policy keeps its meaning, and a new one has Amazon's.
    """

    policy: str
    rules: Rules | None = None


class AttachmentChange(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The named policies that a key or a group gets and loses, in one step."""

    attach: PolicyNames = ()
    detach: PolicyNames = ()


class ChangedAttachments(msgspec.Struct, frozen=True):
    """The policies that were really attached and detached. The others were so already."""

    attached: list[str]
    detached: list[str]


class Accounts(msgspec.Struct, frozen=True):
    """The service accounts of one key, by id."""

    accounts: list[Key]


class AccountChange(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """Settings of a service account. A field that is null stays as it is.

    expires_unix_ms: 0 for never.
    policy: JSON text that narrows the parent's permissions, or empty for all of them.
    policy_rules: whose meaning it has. If this is null, a policy keeps its meaning, and a first one has the parent's.
    """

    name: KeyName | None = None
    description: Description | None = None
    expires_unix_ms: UnixMs | None = None
    is_disabled: bool | None = None
    policy: str | None = None
    policy_rules: Rules | None = None


class NewAccount(AccountChange, frozen=True, kw_only=True):
    """The settings of a new service account. The node generates its id and its secret unless they are given.

    parent: by default the caller. Only an operator may name another key.
    """

    id: KeyId | None = None
    secret: Secret | None = None
    parent: KeyId | None = None
