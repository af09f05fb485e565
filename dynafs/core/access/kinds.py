"""Refuses a change that is meant for another kind of key, which would otherwise succeed without effect."""

from dynafs.core.access.records import (
    AccessRecord,
    AccountRecord,
    AnonymousRecord,
    GroupRecord,
    KeyRecord,
    LinkRecord,
    PolicyRecord,
    ProviderRecord,
    RoleRecord,
    UserRecord,
)
from dynafs.errors import RequestInvalid

_KINDS = {
    UserRecord: "a user",
    AccountRecord: "a service account",
    RoleRecord: "a role",
    AnonymousRecord: "the key of requests without a credential",
    GroupRecord: "a group",
    PolicyRecord: "a named policy",
    ProviderRecord: "a provider",
    LinkRecord: "a link",
}


def described(record: AccessRecord) -> str:
    """Return the sentence that says what a record is."""
    parent = f" of {record.parent}" if isinstance(record, AccountRecord) else ""
    return f"{record.id} is {_KINDS[type(record)]}{parent}"


def wrong_kind(record: AccessRecord, lacks: str, advice: str = "", field: str = "id") -> RequestInvalid:
    """Return the error for a record whose kind does not have what is to be changed, with that `kind` as evidence.

    advice: by default, the command that changes the permissions of this kind.
    """
    message = f"{described(record)}, and has no {lacks}; {advice or _advice(record)}"
    return RequestInvalid(field, message, kind=_KINDS[type(record)])


def _advice(record: AccessRecord) -> str:
    match record:
        case AccountRecord():
            return f"change {record.parent}, or narrow the account with `dynafs account set {record.id} --policy-file`"
        case RoleRecord():
            return f"change it with `dynafs oidc role {record.id}`"
        case AnonymousRecord():
            return "use `dynafs key allow anonymous` or `dynafs key deny anonymous`"
    return "see `dynafs key list`"


def as_user(record: AccessRecord, lacks: str) -> UserRecord:
    """Return a record if it is a user. Raises RequestInvalid. lacks: what only a user has."""
    if not isinstance(record, UserRecord):
        raise wrong_kind(record, lacks)
    return record


def as_parent(record: AccessRecord) -> UserRecord:
    """Return a record if it can have service accounts. Raises RequestInvalid."""
    if not isinstance(record, UserRecord):
        user = record.parent if isinstance(record, AccountRecord) else "a user from `dynafs key list`"
        raise wrong_kind(record, "service accounts", f"name {user} as the parent", "parent")
    return record


def as_grantee(key: KeyRecord) -> UserRecord | RoleRecord | AnonymousRecord:
    """Return a key if it can have grants and rights. Raises RequestInvalid."""
    if isinstance(key, AccountRecord):
        raise wrong_kind(key, "permissions of its own")
    return key


def as_policy_holder(key: KeyRecord) -> UserRecord | RoleRecord | AccountRecord:
    """Return a key if it can have a policy. Raises RequestInvalid."""
    if isinstance(key, AnonymousRecord):
        raise wrong_kind(key, "policy", 'use "Principal": "*" in that of the bucket, with `dynafs policy set`')
    return key


def as_switchable(key: KeyRecord) -> UserRecord | AccountRecord:
    """Return a key if it can be disabled. Raises RequestInvalid."""
    if not isinstance(key, UserRecord | AccountRecord):
        raise wrong_kind(key, "switch that disables it", f"end it with `dynafs key expire {key.id} now`")
    return key
