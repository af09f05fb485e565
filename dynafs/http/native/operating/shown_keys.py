"""Stored keys as the native API shows them."""

from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.keys import Key, MadeKey
from dynafs.core.access.records import AccountRecord, AnonymousRecord, KeyRecord, RoleRecord, meaning_of
from dynafs.core.access.teams.effective import own_key
from dynafs.core.access.teams.roster import Roster
from dynafs.errors import Overloaded, QuorumError
from dynafs.services import Services


def shown_key(services: Services, key: KeyRecord, roster: Roster) -> Key:
    """Return a key without its secret.

    roster: has at least what the key refers to.
    """
    own = own_key(key)
    reason = _parents_rejection(key, roster, services.clock.wall_ms()) if isinstance(key, AccountRecord) else ""
    policy = "" if isinstance(key, AnonymousRecord) else key.policy
    return Key(
        key.id,
        key.name,
        key.created_unix_ms,
        key.expires_unix_ms,
        own.grants,
        own.rights,
        services.access_keys.is_unreadable(key),
        policy=policy,
        username=own.username,
        trust=key.trust if isinstance(key, RoleRecord) else UNSET,
        warnings=(f"it is rejected, because {reason}",) if reason else UNSET,
        is_disabled=own.is_disabled,
        self_service=own.self_service,
        groups=tuple(roster.groups_of(key)),
        policies=tuple(roster.policies_of(key)),
        parent=key.parent if isinstance(key, AccountRecord) else "",
        description="" if isinstance(key, RoleRecord) else key.description,
        policy_rules=meaning_of(key) if policy else UNSET,
        disabled_groups=tuple(name for name, group in roster.groups_of(key).items() if group.is_disabled) or UNSET,
    )


def _parents_rejection(account: AccountRecord, roster: Roster, now_ms: int) -> str:
    parent = roster.parent_of(account)
    subject = f"its parent {account.parent}"
    return own_key(parent).rejection(now_ms, subject) if parent else f"{subject} was revoked"


async def changed_key(services: Services, key: KeyRecord) -> Key:
    """Return a key that was just changed. A failed read must not hide that, nor lose a new secret."""
    try:
        return shown_key(services, key, await services.key_records.around(key))
    except QuorumError, Overloaded:
        note = f"cannot tell now which groups and named policies {key.id} has; see `dynafs key show` later"
        return replace(shown_key(services, key, Roster(())), warnings=UNSET, notes=(note,))


async def made_key(services: Services, key: KeyRecord, secret: str) -> MadeKey:
    """Return a key with the secret that it has just got."""
    return MadeKey(await changed_key(services, key), secret)
