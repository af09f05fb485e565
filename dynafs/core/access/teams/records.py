"""The ids of groups and named policies, the references between records, and their limits."""

import json
import re
from collections.abc import Mapping

from msgspec.structs import replace

from dynafs.core.access.key import FIRST_KEY_NAME, NAME_SIZE_MAX
from dynafs.core.access.records import (
    AccessRecord,
    AccountRecord,
    AnonymousRecord,
    GroupRecord,
    PolicyRecord,
    RoleRecord,
    UserRecord,
)
from dynafs.errors import RequestInvalid

#: Groups, named policies and links are stored like keys, under ids that no key can have.
GROUP_PREFIX = "group:"
POLICY_PREFIX = "policy:"
LINK_PREFIX = "link:"
UID_SIZE_BYTES = 12
TEAM_NAME_SIZE_MAX = 128
DESCRIPTION_SIZE_MAX = 256
#: Of one key. A group has no limit on its members, since they are not in its record.
GROUPS_MAX = 500
#: Named policies of one key or group.
ATTACHED_MAX = 500
#: Of one parent.
ACCOUNTS_MAX = 5000
#: A node without teams takes such an id for malformed, and so could neither accept nor revoke its key.
_NEWER_ID = re.compile(r"^\+|[/=]")

#: The kinds that have named policies.
Holder = UserRecord | GroupRecord


def check_team_name(name: str, what: str) -> str:
    """Return the name of a group or a policy, as `what` says. Raises RequestInvalid."""
    is_plain = name.isprintable() and name == name.strip() and "," not in name
    if not is_plain or len(name) > TEAM_NAME_SIZE_MAX or name in ("", ".", ".."):
        rule = f"1 to {TEAM_NAME_SIZE_MAX} printable characters, without commas, and without spaces at the ends"
        raise RequestInvalid(what, f"the name of a {what} has {rule}")
    return name


def group_id(name: str) -> str:
    """Return the id of a group's record. Raises RequestInvalid."""
    return GROUP_PREFIX + check_team_name(name, "group")


def policy_id(name: str) -> str:
    """Return the id of a named policy's record. Raises RequestInvalid."""
    return POLICY_PREFIX + check_team_name(name, "policy")


def kind_of(record_id: str) -> str:
    """Return `group`, `policy`, `link` or `key`."""
    return record_id.partition(":")[0] if record_id.startswith((GROUP_PREFIX, POLICY_PREFIX, LINK_PREFIX)) else "key"


def name_of(record_id: str) -> str:
    """Return the name of a group, a policy or a link, or the id of a key."""
    return record_id if kind_of(record_id) == "key" else record_id.partition(":")[2]


def _built_in(name: str, on_buckets: list[str], *others: str) -> PolicyRecord:
    statements = [{"Effect": "Allow", "Action": [one]} for one in others]
    statements.append({"Effect": "Allow", "Action": on_buckets, "Resource": ["arn:aws:s3:::*"]})
    text = json.dumps({"Version": "2012-10-17", "Statement": statements})
    return PolicyRecord(id=policy_id(name), uid=b"built in", policy=text, from_minio=True)


_DIAGNOSING = "BandwidthMonitor ConsoleLog OBDInfo Profiling Prometheus ServerInfo ServerTrace TopLocksInfo"
#: By id: the policies that scripts for MinIO take for granted. They have a record only once they are replaced.
BUILT_IN: Mapping[str, PolicyRecord] = {
    one.id: one
    for one in (
        _built_in("consoleAdmin", ["s3:*"], "admin:*", "kms:*"),
        _built_in("diagnostics", [f"admin:{name}" for name in _DIAGNOSING.split()]),
        _built_in("readonly", ["s3:GetBucketLocation", "s3:GetObject"]),
        _built_in("readwrite", ["s3:*"]),
        _built_in("writeonly", ["s3:PutObject"]),
    )
}


def references_of(record: AccessRecord | None) -> dict[str, bytes]:
    """Return {id: uid} of the records that one refers to. Some may be gone."""
    if isinstance(record, AccountRecord):
        return {record.parent: record.parent_uid}
    groups = record.groups if isinstance(record, UserRecord) else {}
    attached = record.attached if isinstance(record, Holder) else {}
    found = {GROUP_PREFIX + name: uid for name, uid in groups.items()}
    return found | {POLICY_PREFIX + name: uid for name, uid in attached.items()}


def without_accounts(parent: UserRecord, gone: Mapping[str, bytes]) -> UserRecord:
    """Return a user whose list lacks some service accounts, given as {id: uid}. A later one with such an id stays."""
    return replace(parent, accounts={one: uid for one, uid in parent.accounts.items() if gone.get(one) != uid})


def without_references[H: Holder](holder: H, gone: Mapping[str, bytes]) -> H:
    """Return a user or a group without some of its groups and named policies, given as {id: uid}."""
    if isinstance(holder, UserRecord):
        groups = {name: uid for name, uid in holder.groups.items() if gone.get(GROUP_PREFIX + name) != uid}
        holder = replace(holder, groups=groups)
    attached = {name: uid for name, uid in holder.attached.items() if gone.get(POLICY_PREFIX + name) != uid}
    return replace(holder, attached=attached)


def uses_teams(record: AccessRecord) -> bool:
    """Return whether a node without teams would misread a record."""
    if not isinstance(record, UserRecord):
        return isinstance(record, AccountRecord | GroupRecord | PolicyRecord)
    has_fields = record.uid or record.is_disabled or record.self_service or references_of(record)
    return bool(has_fields or _NEWER_ID.search(record.id))


def check_limits(record: AccessRecord) -> None:
    """Raise RequestInvalid if a field of a record is out of range."""
    if isinstance(record, RoleRecord) and _NEWER_ID.search(record.id):
        raise RequestInvalid("id", "the name of a role has no '/' or '=', and does not begin with '+'")
    if isinstance(record, AccountRecord):
        _check_account(record)
    if isinstance(record, UserRecord):
        check_size(record.id, "groups", len(record.groups))
        check_size(record.id, "parent", len(record.accounts))
    if isinstance(record, Holder):
        check_size(record.id, "policies", len(record.attached))
    if isinstance(record, UserRecord | AccountRecord | AnonymousRecord):
        check_size(record.id, "description", len(record.description))


def check_size(record_id: str, field: str, size: int) -> None:
    """Raise RequestInvalid if a field of a record cannot be as large."""
    size_max, unit = {
        "groups": (GROUPS_MAX, "groups"),
        "parent": (ACCOUNTS_MAX, "service accounts"),
        "policies": (ATTACHED_MAX, "named policies"),
        "description": (DESCRIPTION_SIZE_MAX, "characters in its description"),
    }[field]
    if size > size_max:
        raise RequestInvalid(field, f"{name_of(record_id)} can have at most {size_max} {unit}")


def _check_account(account: AccountRecord) -> None:
    # A start takes the key of this name for the administrator.
    if account.name == FIRST_KEY_NAME or len(account.name) > NAME_SIZE_MAX:
        raise RequestInvalid("name", f"use at most {NAME_SIZE_MAX} characters, and not {FIRST_KEY_NAME!r}")
    # A negative time never comes, and would take the place of the parent's expiry as the earlier one.
    if account.expires_unix_ms < 0:
        raise RequestInvalid("expires_unix_ms", "use a time after 1970, or 0 for never")
