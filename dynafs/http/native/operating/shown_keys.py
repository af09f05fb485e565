"""Stored keys as the native API shows them."""

from msgspec import UNSET
from msgspec.structs import replace

from dynafs.api.keys import Key, MadeKey
from dynafs.core.access import AccessKey
from dynafs.core.access.teams.roster import Roster
from dynafs.errors import Overloaded, QuorumError
from dynafs.services import Services


def shown_key(services: Services, key: AccessKey, roster: Roster) -> Key:
    """Return a key without its secret.

    roster: has at least what the key refers to.
    """
    reason = _parents_rejection(key, roster, services.clock.wall_ms()) if key.parent else ""
    return Key(
        key.id,
        key.name,
        key.created_unix_ms,
        key.expires_unix_ms,
        key.grants,
        key.rights,
        services.access_keys.is_unreadable(key),
        policy=key.policy,
        username=key.username,
        trust=key.trust or UNSET,
        warnings=(f"it is rejected, because {reason}",) if reason else UNSET,
        is_disabled=key.is_disabled,
        self_service=key.self_service,
        groups=tuple(roster.groups_of(key)),
        policies=tuple(roster.policies_of(key)),
        parent=key.parent,
        description=key.description,
    )


def _parents_rejection(account: AccessKey, roster: Roster, now_ms: int) -> str:
    parent = roster.parent_of(account)
    subject = f"its parent {account.parent}"
    return parent.rejection(now_ms, subject) if parent else f"{subject} was revoked"


async def changed_key(services: Services, key: AccessKey) -> Key:
    """Return a key that was just changed. A failed read must not hide that, nor lose a new secret."""
    try:
        return shown_key(services, key, await services.key_records.around(key))
    except (QuorumError, Overloaded):
        note = f"cannot tell now which groups and named policies {key.id} has; see `dynafs key show` later"
        return replace(shown_key(services, key, Roster(())), warnings=UNSET, notes=(note,))


async def made_key(services: Services, key: AccessKey, secret: str) -> MadeKey:
    """Return a key with the secret that it has just got."""
    return MadeKey(await changed_key(services, key), secret)
