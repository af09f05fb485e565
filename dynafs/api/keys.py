"""Access keys, sessions of the console, and signed URLs."""

from collections.abc import Iterable
from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from dynafs.api.scalars import BucketName, FilePath, UnixMs, VersionId
from dynafs.api.session import Endpoints as Endpoints  # noqa: PLC0414  a public name
from dynafs.api.session import Session as Session  # noqa: PLC0414
from dynafs.core.access.key import ID_PATTERN, NAME_SIZE_MAX, SECRET_PATTERN
from dynafs.core.access.provider import Trust
from dynafs.core.access.records import GRANTS_MAX
from dynafs.core.access.rights import BUCKET_RIGHTS, CLUSTER_RIGHTS, BucketRight, ClusterRight
from dynafs.core.access.signed_url import LIFETIME_S_MAX
from dynafs.core.access.teams.records import ATTACHED_MAX, GROUPS_MAX, TEAM_NAME_SIZE_MAX

KeyId = Annotated[str, Meta(extra_json_schema={"pattern": f"^{ID_PATTERN.pattern}$"})]
#: A bucket, BUCKET/FOLDER, or the beginning of bucket names followed by "*".
Scope = Annotated[
    str, Meta(extra_json_schema={"pattern": r"^([A-Za-z0-9][A-Za-z0-9._-]{0,62}(\*/?|/[^\x00]*)?|\*/?)$"})
]
Secret = Annotated[str, Meta(extra_json_schema={"pattern": f"^{SECRET_PATTERN.pattern}$"})]
KeyName = Annotated[str, Meta(max_length=NAME_SIZE_MAX)]
Grants = Annotated[dict[Scope, tuple[BucketRight, ...]], Meta(max_length=GRANTS_MAX)]
#: Of a group or a named policy.
TeamName = Annotated[str, Meta(extra_json_schema={"minLength": 1, "maxLength": TEAM_NAME_SIZE_MAX})]
PolicyNames = Annotated[tuple[TeamName, ...], Meta(max_length=ATTACHED_MAX)]


class Key(msgspec.Struct, frozen=True):
    """An access key without its secret.

    expires_unix_ms: 0 if the key never expires.
    grants: its permissions for each `bucket`, `prefix*` or `bucket/folder/`.
    rights: its permissions on the cluster.
    is_unreadable: whether the key is rejected because its secret was sealed with a cluster secret that this node lacks.
    policy: its policy as JSON text, or empty if it has none.
    username: its name in policies, or empty if that is its id.
    trust: present if it is a role.
    warnings: present if a role admits other users than it seems to, or a service account's parent stops it.
    notes: likely mistakes, such as a grant for a missing bucket. They are reported when the key is created, shown alone
        or given a permission.
    owned_buckets: the buckets that it has created or was given, and in which it is admin until that is denied. They are
        reported when keys are listed or shown.
    self_service: whether it may replace its own secret, and manage its own service accounts.
    policies: the named policies that are attached to the key itself.
    parent: set if it is a service account. Its `policy` then narrows the parent's permissions.
    accounts: the ids of its service accounts. They are reported when the key is shown alone.
    policy_rules: whose meaning `policy` has, if there is one. Only that of a service account can have MinIO's.
    disabled_groups: present if some of its `groups` are disabled.
    """

    id: str
    name: str
    created_unix_ms: UnixMs
    expires_unix_ms: UnixMs
    grants: dict[str, tuple[BucketRight, ...]]
    rights: tuple[ClusterRight, ...]
    is_unreadable: bool = False
    policy: str = ""
    username: str = ""
    trust: Trust | UnsetType = UNSET
    warnings: tuple[str, ...] | UnsetType = UNSET
    notes: tuple[str, ...] | UnsetType = UNSET
    owned_buckets: tuple[str, ...] | UnsetType = UNSET
    is_disabled: bool = False
    self_service: bool = False
    groups: tuple[str, ...] = ()
    policies: tuple[str, ...] = ()
    parent: str = ""
    description: str = ""
    accounts: tuple[str, ...] | UnsetType = UNSET
    policy_rules: Literal["amazon", "minio"] | UnsetType = UNSET
    disabled_groups: tuple[str, ...] | UnsetType = UNSET


class KeyUses(msgspec.Struct, frozen=True):
    """When keys were last used. Nodes keep this in memory: a key that is missing was not used since `since_unix_ms`.

    unheard: the nodes that did not answer, so that uses there are missing.
    """

    since_unix_ms: UnixMs
    last_unix_ms: dict[str, UnixMs]
    unheard: list[str] = []


class Keys(msgspec.Struct, frozen=True):
    """All access keys, by id, and when they were used at the nodes that are up."""

    keys: list[Key]
    uses: KeyUses


# Defaults are omitted, because a node of the previous release rejects a field that was added since.
class NewKey(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True):
    """The settings of a new access key.

    id, secret: set these to import a key from another store. The node generates whichever is omitted.
    """

    name: KeyName = ""
    id: KeyId | None = None
    secret: Secret | None = None
    expires_unix_ms: UnixMs = 0
    grants: Grants = {}
    rights: tuple[ClusterRight, ...] = ()
    policy: str = ""
    username: KeyId | Literal[""] = ""
    groups: Annotated[tuple[TeamName, ...], Meta(max_length=GROUPS_MAX)] = ()
    policies: PolicyNames = ()
    self_service: bool = False


class KeySecret(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A new secret for a key. If it is null, the node generates one."""

    secret: Secret | None = None


class MadeKey(msgspec.Struct, frozen=True):
    """A new key with its secret, which no later response contains."""

    key: Key
    secret: str


class KeyGrant(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Permissions that a key gets or loses.

    bucket: where they apply: a bucket, `prefix*` or BUCKET/FOLDER. It is empty for permissions on the cluster.
    """

    rights: Annotated[
        tuple[BucketRight | ClusterRight, ...], Meta(min_length=1, max_length=len(BUCKET_RIGHTS + CLUSTER_RIGHTS))
    ]
    bucket: Scope | Literal[""] = ""


def _rights_among(rights: Iterable[str]) -> dict[str, object]:
    return {"properties": {"rights": {"items": {"enum": list(rights)}}}}


#: Which rights there are depends on whether a bucket is named, which no type of a single field can say.
KeyGrantBody = Annotated[
    KeyGrant,
    Meta(
        extra_json_schema={
            "if": {"required": ["bucket"], "properties": {"bucket": {"minLength": 1}}},
            "then": _rights_among(BUCKET_RIGHTS),
            "else": _rights_among(CLUSTER_RIGHTS),
        }
    ),
]


class KeyExpiry(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """When a key expires. The time 0 means never."""

    expires_unix_ms: UnixMs


class Login(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The credentials with which the console opens a session.

    id: the id of an access key, or "token" for the node's http.token.
    """

    id: str
    secret: str


class UrlToSign(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A request for a URL with which anyone may read or write one object, or read one version, for a limited time."""

    bucket: BucketName
    path: FilePath
    method: Literal["GET", "PUT"] = "GET"
    lasts_s: Annotated[int, Meta(ge=1, le=LIFETIME_S_MAX)] = 3600
    version_id: VersionId | UnsetType = UNSET


class SignedUrl(msgspec.Struct, frozen=True):
    """A signed URL and its expiry.

    url: the path and query, which can be appended to the address of any node.
    """

    url: str
    expires_unix_ms: UnixMs
