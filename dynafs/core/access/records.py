"""The kinds of access records. Each has only its own fields; `stored_key` gives all of them one encoding.

No request is judged by a record. `teams.effective` makes an `AccessKey` of it for that.
"""

from typing import Any, Literal, Self

import msgspec
from msgspec.structs import replace

from dynafs.core.access.key import ANONYMOUS_ID, DISABLED_UNIX_MS, ID_PATTERN, ROOT_KEY, normal_scope
from dynafs.core.access.minio.user_policies import parse_user_policy, stored_user_policy
from dynafs.core.access.policy.key_policies import key_policy_text
from dynafs.core.access.policy.parser import stored_policy
from dynafs.core.access.policy.statements import Policy
from dynafs.core.access.provider import Provider, Trust
from dynafs.core.access.rights import BUCKET_RIGHTS, CLUSTER_RIGHTS, FOLDER_RIGHTS, BucketRight, ClusterRight
from dynafs.core.access.void_denies import check_denies
from dynafs.core.files.write_condition import etag_of
from dynafs.errors import RequestInvalid

GRANTS_MAX = 1000
#: Of all scopes of a key: folder names make it no larger than bucket names can.
SCOPES_SIZE_BYTES_MAX = 64 * GRANTS_MAX


class _Record(msgspec.Struct, frozen=True, kw_only=True):
    """What all kinds have.

    expects_deny: whether the next version of this record may have a Deny.
    foreign: stored fields that its kind does not have. They mean nothing, and are only written back.
    """

    id: str
    created_unix_ms: int = 0
    expects_deny: bool = False
    foreign: dict[str, Any] = {}


class _Key(_Record, frozen=True, kw_only=True):
    """What `dynafs key list` shows. expires_unix_ms: when it expires, or 0 for never."""

    name: str = ""
    expires_unix_ms: int = 0

    def is_expired(self, now_ms: int) -> bool:
        """Return whether the key ended at or before this time."""
        return 0 < self.expires_unix_ms <= now_ms

    def revived(self) -> Self:
        """Return the key without an expiry that stands for being disabled."""
        return replace(self, expires_unix_ms=0) if self.expires_unix_ms == DISABLED_UNIX_MS else self


class Grantee(_Key, frozen=True, kw_only=True):
    """A key with permissions of its own.

    grants: its rights in each scope, which is a bucket, a "prefix*" or a "bucket/folder/".
    """

    grants: dict[str, tuple[BucketRight, ...]] = {}
    rights: tuple[ClusterRight, ...] = ()

    def with_grant(self, scope: str, rights: tuple[BucketRight, ...]) -> Self:
        """Return the key after `rights` are added to what it may do in a bucket, prefix* or folder."""
        scope = normal_scope(scope)
        if "/" in scope and not set(rights).issubset(FOLDER_RIGHTS):
            raise RequestInvalid("rights", f"in a folder, use some of {', '.join(FOLDER_RIGHTS)}")
        held = {*self.grants.get(scope, ()), *rights}
        return self._changed(scope, held)

    def without_grant(self, scope: str, rights: tuple[BucketRight, ...]) -> Self:
        """Return the key after `rights` are taken from a bucket, prefix* or folder."""
        scope = normal_scope(scope)
        held = set(self.grants.get(scope, ())).difference(rights)
        return self._changed(scope, held)

    def with_rights(self, rights: tuple[ClusterRight, ...]) -> Self:
        """Return the key after `rights` are added to what it may do in the cluster."""
        held = {*self.rights, *rights}
        return replace(self, rights=tuple(right for right in CLUSTER_RIGHTS if right in held))

    def without_rights(self, rights: tuple[ClusterRight, ...]) -> Self:
        """Return the key after `rights` are taken from what it may do in the cluster."""
        return replace(self, rights=tuple(right for right in self.rights if right not in rights))

    def _changed(self, scope: str, held: set[BucketRight]) -> Self:
        grants = {one: rights for one, rights in self.grants.items() if one != scope}
        if held:
            grants[scope] = tuple(right for right in BUCKET_RIGHTS if right in held)
        if len(grants) > GRANTS_MAX:
            raise RequestInvalid("grants", f"a key has at most {GRANTS_MAX} grants; use prefix* for many buckets")
        if len("".join(grants).encode()) > SCOPES_SIZE_BYTES_MAX:
            raise RequestInvalid("grants", f"the names in a key's grants take at most {SCOPES_SIZE_BYTES_MAX} bytes")
        return replace(self, grants=grants)


class AnonymousRecord(Grantee, frozen=True, kw_only=True):
    """The key of requests without a credential. Stored `rights` count for nothing, and can only be taken away."""

    id: str = ANONYMOUS_ID
    description: str = ""

    def with_rights(self, rights: tuple[ClusterRight, ...]) -> Self:  # noqa: ARG002
        """Raise RequestInvalid."""
        raise RequestInvalid(
            "rights", "requests without a key get no permissions in the cluster; name a bucket, or make a key"
        )


class Principal(Grantee, frozen=True, kw_only=True):
    """A user or a role.

    sealed_secret: the secret as `SecretSealer` has encrypted it. Sessions are bound to it.
    policy: the text of its policy, or empty if it has none.
    username: its name in policies, if that is not its id.
    """

    sealed_secret: bytes = b""
    policy: str = ""
    username: str = ""

    @property
    def parsed_policy(self) -> Policy | None:
        """Its policy, if it has one."""
        return _parsed(self.policy, from_minio=False)

    @property
    def names(self) -> tuple[str, ...]:
        """The names by which its own policy may refer to it. Bucket policies ignore `name`, which is not unique."""
        return self.id, self.username, self.name

    def with_username(self, username: str) -> Self:
        """Return the key with this name in policies; empty for its id. Raises RequestInvalid."""
        is_malformed = bool(username) and not ID_PATTERN.fullmatch(username)
        if username in (ANONYMOUS_ID, ROOT_KEY.id) or "/" in username or is_malformed:
            raise RequestInvalid("username", "use a name that could be the id of a key, without '/'")
        return replace(self, username=username)

    def with_policy(self, document: str) -> Self:
        """Return the key with this policy, or with none if it is empty. Raises PolicyInvalid."""
        text = document and key_policy_text(document, self.names)
        check_denies(text, stored=self.policy)
        return replace(self, policy=text)


class UserRecord(Principal, frozen=True, kw_only=True):
    """An ordinary access key.

    is_disabled: a disabled key signs nothing, nor do its sessions and service accounts.
    self_service: whether it may change its own secret, and manage its own service accounts.
    uid: tells this record from earlier ones with its id. It gets one with its first service account.
    groups, attached: {name: uid} of its groups and its named policies.
    accounts: {id: uid} of its service accounts. This only serves to find them, and may name some that are gone.
    """

    is_disabled: bool = False
    self_service: bool = False
    uid: bytes = b""
    groups: dict[str, bytes] = {}
    attached: dict[str, bytes] = {}
    accounts: dict[str, bytes] = {}
    description: str = ""


class RoleRecord(Principal, frozen=True, kw_only=True):
    """The permissions of some users of a provider. It signs no request, but is a parent of sessions."""

    trust: Trust = Trust()


class AccountRecord(_Key, frozen=True, kw_only=True):
    """A service account.

    parent, parent_uid: the user whose permissions it has.
    policy: narrows what the parent may do; empty for all of it.
    from_minio: whether `policy` has MinIO's meaning.
    """

    parent: str
    parent_uid: bytes = b""
    uid: bytes = b""
    sealed_secret: bytes = b""
    policy: str = ""
    from_minio: bool = False
    is_disabled: bool = False
    description: str = ""

    @property
    def parsed_policy(self) -> Policy | None:
        """Its policy, if it has one."""
        return _parsed(self.policy, from_minio=self.from_minio)

    @property
    def names(self) -> tuple[str, ...]:
        """The names by which its own policy may refer to it."""
        return self.id, "", self.name

    def with_policy(self, document: str, *, from_minio: bool | None = None) -> Self:
        """Return the account with this policy, or with none if it is empty. Raises PolicyInvalid.

        from_minio: whether it has MinIO's meaning. By default, it has that of the policy which it replaces.
        """
        is_minio = bool(document) and (self.from_minio if from_minio is None else from_minio)
        text = parse_user_policy(document).text if is_minio else document and key_policy_text(document, self.names)
        check_denies(text, is_minio=is_minio, stored=self.policy if is_minio == self.from_minio else "")
        return replace(self, policy=text, from_minio=is_minio)


class GroupRecord(_Record, frozen=True, kw_only=True):
    """A group. Its members refer to it.

    attached: {name: uid} of its named policies.
    is_disabled: a disabled group only denies.
    from_minio: whether disabling it suspends its members, as in MinIO.
    """

    uid: bytes = b""
    attached: dict[str, bytes] = {}
    is_disabled: bool = False
    from_minio: bool = False


class PolicyRecord(_Record, frozen=True, kw_only=True):
    """A named policy.

    from_minio: whether `policy` has MinIO's meaning.
    changed_unix_ms: when it was last replaced.
    expects_removal: whether it is about to be removed, unless its record changes first.
    """

    uid: bytes = b""
    policy: str = ""
    from_minio: bool = False
    changed_unix_ms: int = 0
    expects_removal: bool = False

    @property
    def parsed_policy(self) -> Policy | None:
        """Its policy, unless it is still being planned."""
        return _parsed(self.policy, from_minio=self.from_minio)


class ProviderRecord(_Record, frozen=True, kw_only=True):
    """An OpenID Connect provider. It signs no request, but is a parent of sessions.

    revoked: when each of its users was revoked, in Unix milliseconds, by the digest of the user's name.
    """

    provider: Provider
    sealed_secret: bytes = b""
    revoked: dict[bytes, int] = {}


class LinkRecord(_Record, frozen=True, kw_only=True):
    """A link to a folder, for visitors without a key. It is no key: `links` has its rules.

    folder: empty for the whole bucket, else it ends with a slash.
    bucket_id: tells its bucket from a later one of that name.
    maker, maker_created_ms: the user who made it, which may be `token` or `sso:SUBJECT`; see `AccessKey.id_created_ms`.
    made_with: the credential whose permissions it uses: a key, a service account, or ID.TOKEN of a session.
    binding: a digest of what must stay the same in that credential.
    total_bytes: what visitors may add. It is 0 in a link for downloads.
    used_bytes, used_files: what they have added, with the uploads that are under way.
    uploads: {random id: digest of its name} of those, the oldest first.
    """

    bucket: str
    folder: str = ""
    bucket_id: str = ""
    expires_unix_ms: int = 0
    secret_hash: bytes = b""
    maker: str = ""
    maker_name: str = ""
    maker_created_ms: int = 0
    made_with: str = ""
    binding: bytes = b""
    total_bytes: int = 0
    used_bytes: int = 0
    used_files: int = 0
    uploads: dict[bytes, bytes] = {}

    @property
    def name(self) -> str:
        """Its id as users see it."""
        return self.id.partition(":")[2]

    @property
    def kind(self) -> Literal["download", "upload"]:
        """What its visitors do."""
        return "upload" if self.total_bytes else "download"


#: The kinds that share the ids of keys.
KeyRecord = UserRecord | AccountRecord | RoleRecord | AnonymousRecord
#: The kinds that have a secret.
SealedRecord = UserRecord | AccountRecord | RoleRecord | ProviderRecord
AccessRecord = KeyRecord | GroupRecord | PolicyRecord | ProviderRecord | LinkRecord


def _parsed(policy: str, *, from_minio: bool) -> Policy | None:
    if not policy:
        return None
    return stored_user_policy(policy) if from_minio else stored_policy(policy)


def policy_of(record: AccessRecord) -> Policy | None:
    """Return the policy in a record itself, if its kind has one."""
    return record.parsed_policy if isinstance(record, Principal | AccountRecord | PolicyRecord) else None


def meaning_of(record: AccessRecord) -> Literal["amazon", "minio"]:
    """Return whose rules a record follows."""
    return "minio" if isinstance(record, AccountRecord | GroupRecord | PolicyRecord) and record.from_minio else "amazon"


def new_anonymous_key(now_ms: int) -> AnonymousRecord:
    """Return the key of requests without a credential, before it has any grant."""
    return AnonymousRecord(name="requests without a key", created_unix_ms=now_ms)


def key_etag(key: KeyRecord) -> str:
    """Return the ETag of what an edit of a key replaces as a whole. Grants and groups change one at a time."""
    policy = key.policy if isinstance(key, Principal | AccountRecord) else ""
    description = "" if isinstance(key, RoleRecord) else key.description
    return etag_of(key.created_unix_ms, key.name, description, key.expires_unix_ms, policy)
