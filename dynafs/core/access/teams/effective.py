"""Joins a key with its groups, named policies and parent into the key by which its requests are judged."""

from collections.abc import Iterator
from dataclasses import replace
from functools import lru_cache

from msgspec.structs import asdict

from dynafs.core.access.derived import DerivedKey, ProviderKey, ResolvedKey, names_of_keys, readable_under
from dynafs.core.access.key import AccessKey
from dynafs.core.access.minio.user_policies import stored_user_policy
from dynafs.core.access.policy.decision import Origin
from dynafs.core.access.policy.parser import stored_policy
from dynafs.core.access.policy.statements import AdminRules, Policy
from dynafs.core.access.records import AccountRecord, KeyRecord, ProviderRecord, RoleRecord, UserRecord
from dynafs.core.access.rights import ClusterRight
from dynafs.core.access.teams.roster import Roster

#: In MinIO of 2025, the members of a disabled group lose all their permissions. That of 2023 left them their own.
_SUSPENSION = (
    '{"Statement": [{"Effect": "Deny", "Action": "s3:*", "Resource": "arn:aws:s3:::*"},'
    ' {"Effect": "Deny", "Action": "admin:*"}]}'
)
_ACCOUNT_POLICY = "the service account's policy"


class AccountKey(DerivedKey, frozen=True, kw_only=True):
    """A service account with its parent's current permissions. Its `limit` is the policy in its record."""

    account: AccountRecord

    @property
    def own_id(self) -> str:
        """The id with which the account signs."""
        return self.account.id

    def rejection(self, now_ms: int, subject: str = "the key") -> str:
        """Name the parent if that is the cause."""
        return own_key(self.account).rejection(now_ms, subject) or super().rejection(now_ms, f"its parent {self.id}")


def effective_key(record: KeyRecord | ProviderRecord, roster: Roster) -> AccessKey | None:
    """Return the key by which a stored key's requests are judged, None for a service account that has lost its parent.

    roster: has at least what the key refers to, directly or not.
    """
    if isinstance(record, AccountRecord):
        parent = roster.parent_of(record)
        return None if parent is None else _account_key(record, _with_teams(parent, roster))
    return _with_teams(record, roster) if isinstance(record, UserRecord) else own_key(record)


def own_key(record: KeyRecord | ProviderRecord) -> AccessKey:
    """Return the key that a record gives without those that it refers to. A service account's then allows nothing."""
    fields = {name: value for name, value in asdict(record).items() if name in AccessKey.__struct_fields__}
    match record:
        case ProviderRecord():
            return ProviderKey(**fields, revoked=record.revoked)
        case AccountRecord():
            fields["policy"] = ""  # that one only narrows
            return AccessKey(**fields)
        case UserRecord():
            return AccessKey(**fields, has_teams=bool(record.groups or record.attached))
    return AccessKey(**fields, is_role=isinstance(record, RoleRecord))


def _with_teams(user: UserRecord, roster: Roster) -> AccessKey:
    key = own_key(user)
    origins = tuple(_origins(user, roster)) if key.has_teams else ()
    if not origins:
        return key
    inherited = _joined(origins, has_rights=bool(user.rights))
    rights, reason = _cluster_rights(user, origins)
    fields = asdict(key)
    fields.update(policy=inherited.text, rights=rights)
    return ResolvedKey(**fields, inherited=inherited, cluster_reason=reason)


def _origins(key: UserRecord, roster: Roster) -> Iterator[Origin]:
    if key.policy:
        yield Origin("the key's policy", key.policy, from_minio=False)
    # A policy that comes in several ways counts once, since the first statement that matches decides.
    seen: set[tuple[str, bool]] = set()
    for name, policy in roster.policies_of(key).items():
        seen.add((name, False))
        yield Origin(f"the policy {name}", policy.policy, policy.from_minio, policy=name)
    for group_name, group in roster.groups_of(key).items():
        if group.is_disabled and group.from_minio:
            yield Origin(f"the rule for MinIO's disabled group {group_name}", _SUSPENSION, from_minio=True)
        for name, policy in roster.policies_of(group).items():
            if (name, False) not in seen and (name, group.is_disabled) not in seen:
                seen.add((name, group.is_disabled))
                subject = f"the policy {name} of the {'disabled group' if group.is_disabled else 'group'} {group_name}"
                yield Origin(subject, policy.policy, policy.from_minio, group.is_disabled, name, group_name)


def _cluster_rights(key: UserRecord, origins: tuple[Origin, ...]) -> tuple[tuple[ClusterRight, ...], str]:
    """Return a key's permissions on the cluster, and the policy that has decided them, if one has."""
    rules = [(one.subject, _labelled(one).admin) for one in origins]
    for subject, admin in rules:
        if admin.denies:
            return (), f"{subject} denies an admin action, which takes all permissions on the cluster"
    for subject, admin in rules:
        if admin.allows_all:
            return key.with_rights(("operate",)).rights, f"{subject} allows admin:*"
    for subject, admin in rules:
        if admin.reads and not key.rights:
            return ("inspect",), f"{subject} allows {min(admin.reads)}"
    return key.rights, ""


@lru_cache(maxsize=4096)
def _labelled(origin: Origin) -> Policy:
    policy = stored_user_policy(origin.text) if origin.from_minio else stored_policy(origin.text)
    kept = [replace(one, origin=origin) for one in policy.statements if one.is_deny or not origin.only_denies]
    admin = AdminRules(denies=policy.admin.denies) if origin.only_denies else policy.admin
    return Policy(origin.text, kept, is_minio=origin.from_minio, admin=admin)


@lru_cache(maxsize=1024)  # the members of a team share theirs
def _joined(origins: tuple[Origin, ...], *, has_rights: bool) -> Policy:
    """has_rights: whether the key has `inspect` by itself, which read-only admin actions then do not narrow."""
    policies = [_labelled(one) for one in origins]
    admin = AdminRules(
        denies=frozenset(pattern for one in policies for pattern in one.admin.denies),
        reads=frozenset(action for one in policies for action in one.admin.reads if not has_rights),
    )
    statements = [each for one in policies for each in one.statements]
    is_minio = any(one.from_minio for one in origins)
    return Policy(", ".join(one.subject for one in origins), statements, is_minio=is_minio, admin=admin)


def _account_key(account: AccountRecord, parent: AccessKey) -> AccountKey:
    limit = _labelled(Origin(_ACCOUNT_POLICY, account.policy, account.from_minio)) if account.policy else None
    reason = parent.cluster_reason if isinstance(parent, ResolvedKey) else ""
    return AccountKey(
        id=parent.id,
        name=account.name,
        sealed_secret=account.sealed_secret,
        created_unix_ms=account.created_unix_ms,
        expires_unix_ms=min(filter(None, (account.expires_unix_ms, parent.expires_unix_ms)), default=0),
        is_disabled=account.is_disabled or parent.is_disabled,
        username=parent.username,
        grants=parent.grants,
        rights=() if limit else parent.rights,
        cluster_reason="a service account with a policy has no permissions on the cluster" if limit else reason,
        policy=parent.policy,
        inherited=parent.parsed_policy,
        limit=limit,
        used_ids=(parent.id, account.id),
        parent_created_ms=parent.created_unix_ms,
        readable=readable_under(limit),
        # An Allow that names the account itself would give it more than its parent has.
        principals=names_of_keys([parent]),
        denied_as=(*names_of_keys([parent]), account.id),
        account=account,
    )
