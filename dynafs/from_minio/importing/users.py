"""Puts the users of MinIO's volume into the form of an export, which `KeyImport` translates."""

from collections.abc import Collection
from datetime import datetime
from typing import Annotated, Any, TypeVar

import msgspec

from dynafs.api.spec import KeySpec
from dynafs.core.access.key import FIRST_KEY_ID, FIRST_KEY_NAME
from dynafs.core.access.minio.documents import MinioPolicy, MinioStatement
from dynafs.from_minio.importing.iam_files import (
    ACCOUNTS,
    GROUPS,
    OF_EXTERNAL,
    OF_GROUPS,
    OF_USERS,
    POLICIES,
    USERS,
    Documents,
    Key,
    claims_of,
    path_of,
)
from dynafs.from_minio.importing.report import Report
from dynafs.from_minio.users.archive import Archive, Attachment, Group, ServiceAccount, User
from dynafs.from_minio.users.keys import KeyImport
from dynafs.from_minio.volume import Unreadable

T = TypeVar("T")
DEFAULT_ROOT = "minioadmin"
NO_USERS = Archive({}, {}, {}, {}, {}, {}, {})
#: The S3 actions of the policies that MinIO has without storing them.
_BUILT_IN = {
    "consoleAdmin": ["s3:*"],
    "readwrite": ["s3:*"],
    "readonly": ["s3:GetBucketLocation", "s3:GetObject"],
    "writeonly": ["s3:PutObject"],
    "diagnostics": [],
}


class _Credentials(msgspec.Struct, rename="camel"):
    secret_key: str
    status: str = "on"
    parent_user: str = ""
    name: str = ""
    expiration: Annotated[datetime, msgspec.Meta(tz=True)] | None = None


class _Identity(msgspec.Struct):
    credentials: _Credentials


class _Claims(msgspec.Struct):
    kind: str = msgspec.field(name="sa-policy")
    policy: bytes = msgspec.field(name="sessionPolicy", default=b"")


class _StoredPolicy(msgspec.Struct, rename="pascal"):
    """Old releases store the document itself."""

    policy: MinioPolicy | None = None
    statement: list[MinioStatement] | None = None


def archive_of(documents: Documents, deleted: Collection[Key]) -> Archive:
    """Return all users, groups and policies. Raises Unreadable."""
    users = _table(documents, USERS, _Identity)
    accounts = _table(documents, ACCOUNTS, _Identity)
    policies = {
        name: MinioPolicy([MinioStatement("Allow", action=actions, resource="arn:aws:s3:::*")] if actions else [])
        for name, actions in _BUILT_IN.items()
        if (POLICIES, name) not in deleted
    }
    for name, stored in _table(documents, POLICIES, _StoredPolicy).items():
        if stored.policy is None and stored.statement is None:
            raise Unreadable(f"the policy {name} has no statements")
        policies[name] = stored.policy or MinioPolicy(stored.statement)
    return Archive(
        {name: User(one.credentials.status, one.credentials.secret_key) for name, one in users.items()},
        {name: _account(name, one.credentials, claims_of(documents[ACCOUNTS, name])) for name, one in accounts.items()},
        _table(documents, GROUPS, Group),
        policies,
        _table(documents, OF_USERS, Attachment),
        _table(documents, OF_GROUPS, Attachment),
        _table(documents, OF_EXTERNAL, Attachment),
    )


def keys_of(archive: Archive, root_user: str, report: Report) -> dict[str, KeySpec]:
    """Return the access keys that the users become.

    root_user: the id in MINIO_ROOT_USER, or empty if that is not set.
    """
    wanted = KeyImport(archive, {root_user or FIRST_KEY_ID: FIRST_KEY_NAME}, root_user or DEFAULT_ROOT)
    for key_id, reason in wanted.skipped.items():
        holder = archive.accounts.get(key_id)
        if holder and holder.parent not in (*archive.users, root_user or DEFAULT_ROOT):
            report.refuse(f"key {key_id}", f"its parent {holder.parent} is neither a user nor MINIO_ROOT_USER")
        elif key_id == (root_user or FIRST_KEY_ID):
            report.refuse(f"key {key_id}", "the administrator has this id; set MINIO_ROOT_USER to another")
        else:
            report.refuse(f"key {key_id}", reason)
    for subject, notes in sorted(wanted.notes.items()):
        for note in sorted(notes):
            report.note(subject, note)
    if not root_user:
        advice = "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD to the pair that clients use"
        report.note(f"key {DEFAULT_ROOT}", f"dynafs has no default login; {advice}")
    return wanted.keys


def _table(documents: Documents, table: str, kind: type[T]) -> dict[str, T]:
    found = {}
    for key in (key for key in documents if key[0] == table):
        try:
            found[key[1]] = msgspec.json.decode(msgspec.json.encode(documents[key]), type=kind)
        except (ValueError, RecursionError) as error:
            raise Unreadable(f".minio.sys/config/{path_of(key)} is damaged: {error}") from None
    return found


def _account(name: str, credentials: _Credentials, token: dict[str, Any]) -> ServiceAccount:
    """A service account's own policy is inside its token."""
    try:
        claims = msgspec.convert(token, _Claims)
        policy = None if claims.kind == "inherited-policy" else msgspec.json.decode(claims.policy, type=MinioPolicy)
    except (ValueError, RecursionError) as error:
        raise Unreadable(f"the policy of the service account {name} cannot be read: {error}") from None
    return ServiceAccount(
        credentials.status,
        credentials.secret_key,
        parent=credentials.parent_user,
        name=credentials.name,
        session_policy=policy,
        expiration=credentials.expiration,
    )
