"""Decides which access keys an export becomes."""

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from functools import partial

from dynafs.api.spec import KeySpec
from dynafs.core.access.key import ANONYMOUS_ID, DISABLED_UNIX_MS, NAME_SIZE_MAX, ROOT_KEY, check_key_id, check_secret
from dynafs.core.access.minio.statements import Statement, policy_text
from dynafs.core.access.minio.translation import translate
from dynafs.errors import PolicyInvalid, RequestInvalid
from dynafs.from_minio.users.archive import Archive, Attachment, ServiceAccount, User
from dynafs.from_minio.users.intersection import intersect

#: Begins the name of every imported key. Other keys are never overwritten.
MARK = "MinIO: "
#: dynafs has no disabled keys, but an expired one can be enabled again.
DISABLED = datetime.fromtimestamp(DISABLED_UNIX_MS / 1000, UTC)
_BUILT_IN = ("consoleAdmin", "diagnostics", "readonly", "readwrite", "writeonly")


class KeyImport:
    """Translates the users and service accounts of an export into access keys.

    skipped: the ids that are not imported, each with the reason.
    notes: the differences from MinIO, by subject.
    """

    def __init__(self, archive: Archive, existing: Mapping[str, str], root_user: str = "") -> None:
        """Translate the export.

        existing: the names of the cluster's keys, by id.
        root_user: MinIO's root user, which the export does not name.
        """
        self._archive = archive
        self._existing = existing
        self._root_user = root_user
        self._translated: dict[str, list[Statement]] = {}
        self.keys: dict[str, KeySpec] = {}
        self.skipped: dict[str, str] = {}
        self.notes: dict[str, set[str]] = {}
        self._attached = {name: _names(one) for name, one in archive.user_policies.items()}
        self._disabled = {name for name, user in archive.users.items() if not _is_enabled(user.status)}
        self._flatten_groups()
        for key_id, holder in sorted({**archive.users, **archive.accounts}.items()):
            try:
                self._check(key_id, holder)
                self.keys[key_id] = self._key(key_id, holder)
            except RequestInvalid as error:
                self.skipped[key_id] = error.message
        for name in sorted({*archive.external_users, *archive.user_policies} - archive.users.keys()):
            self._note(f"user {name}", "is not imported; for OpenID see --roles, for LDAP `dynafs key create`")
        for key_id, name in existing.items():
            if name.startswith(MARK) and key_id not in self.keys:
                self._note(f"key {key_id}", "remains from an earlier import; remove it with `dynafs key revoke`")

    def note_policies_for_roles(self) -> None:
        """Name the policies that keys cannot carry. The export does not say whether MinIO had an OpenID provider."""
        advice = "--roles imports it for users of OpenID Connect"
        for name, policy in self._archive.policies.items():
            if claims := sorted(set(re.findall(r"jwt:\w+", repr(policy)))):
                self._note(f"policy {name}", f"uses {', '.join(claims)}, which no key has; {advice}")
            elif name not in self._translated and name not in _BUILT_IN:
                self._note(f"policy {name}", f"belongs to no imported key; {advice}")

    def _note(self, subject: str, message: str) -> None:
        self.notes.setdefault(subject, set()).add(message)

    def _flatten_groups(self) -> None:
        groups = self._archive.groups
        attachments = self._archive.group_policies
        for name in attachments.keys() - groups.keys():
            self._note(f"group {name}", "its members are not in the export, so its policies are not applied")
        for name, group in groups.items():
            if not _is_enabled(group.status):
                self._note(f"group {name}", "is disabled, which in MinIO takes all permissions from its members")
                self._disabled.update(group.members or ())
            elif name in attachments:
                for member in group.members or ():
                    self._attached.setdefault(member, set()).update(_names(attachments[name]))

    def _check(self, key_id: str, holder: User) -> None:
        """Raise RequestInvalid if a user or service account cannot become a key."""
        if check_key_id(key_id) in (ANONYMOUS_ID, ROOT_KEY.id):
            raise RequestInvalid("id", "it is reserved")
        check_secret(holder.secret_key)
        if not (name := self._existing.get(key_id, MARK)).startswith(MARK):
            raise RequestInvalid(
                "id",
                f"dynafs has another key with this id, named {name!r}. First make a key with the same permissions "
                "(`dynafs key create`) and give it to that key's clients and to this shell. Then run "
                f'`dynafs key revoke {key_id}` and import again; see "A user named admin" in from-minio.md',
            )
        if isinstance(holder, ServiceAccount):
            if holder.parent not in self._archive.users and holder.parent != self._root_user:
                advice = "if it is MinIO's root user, name it with --root-user"
                raise RequestInvalid("parent", f"{holder.parent} is not in the export; {advice}")
            try:
                check_key_id(holder.parent)
            except RequestInvalid as error:
                raise RequestInvalid("parent", error.reason) from None

    def _key(self, key_id: str, holder: User) -> KeySpec:
        note = partial(self._note, f"key {key_id}")
        user = holder.parent if isinstance(holder, ServiceAccount) else key_id
        name = "user"
        expires = None
        statements = self._statements_of(user)
        if isinstance(holder, ServiceAccount):
            name = f"{holder.name or 'service account'} of {user}"
            expires = holder.expiration if holder.expiration and holder.expiration > DISABLED else None
            own = holder.session_policy
            if own is not None and (own.statement or own.version):
                statements = intersect(translate(key_id, own, note), statements, user, note)
        if user in self._disabled or not _is_enabled(holder.status):
            note(f"is disabled in MinIO, so it is imported as expired; to enable it: dynafs key expire {key_id} never")
            expires = DISABLED
        try:
            policy = policy_text(*statements)
        except PolicyInvalid as error:
            note(f"is denied everything until you set a policy, as its own cannot be stored: {error.reason}")
            policy = policy_text(Statement(is_allow=False, origin="too large"))
        return KeySpec(
            name=(MARK + name)[:NAME_SIZE_MAX],
            secret=holder.secret_key,
            expires=expires,
            policy=policy,
            username="" if user == key_id else user,
        )

    def _statements_of(self, user: str) -> list[Statement]:
        if user not in self._archive.users:
            return [Statement(origin="root")]
        return [one for name in sorted(self._attached.get(user, ())) for one in self._policy(name)]

    def _policy(self, name: str) -> Iterable[Statement]:
        note = partial(self._note, f"policy {name}")
        if name not in self._archive.policies:
            note("is attached but does not exist")
            return ()
        if name not in self._translated:
            self._translated[name] = translate(name, self._archive.policies[name], note)
        return self._translated[name]


def _names(attachment: Attachment) -> set[str]:
    return {one.strip() for one in attachment.policy.split(",")} - {""}


def _is_enabled(status: str) -> bool:
    return status in ("enabled", "on")
