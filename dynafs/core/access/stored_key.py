"""The one encoding of all access records.

No field says which kind a record is: that follows from its id, or from a field that only this kind sets.
"""

from typing import Any

import msgspec
from msgspec.structs import asdict, replace

from dynafs.core.access.key import ANONYMOUS_ID, LAST_UNIX_MS
from dynafs.core.access.provider import Provider, Trust
from dynafs.core.access.records import (
    AccessRecord,
    AccountRecord,
    AnonymousRecord,
    Grantee,
    GroupRecord,
    LinkRecord,
    PolicyRecord,
    ProviderRecord,
    RoleRecord,
    UserRecord,
)
from dynafs.core.access.rights import BucketRight, ClusterRight
from dynafs.core.access.teams.records import GROUP_PREFIX, LINK_PREFIX, POLICY_PREFIX


class _Stored(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The fields of all kinds, in the order in which they are stored.

    purge: the scopes in which a key has the right `purge`, which is never stored in `grants`.
    """

    id: str
    name: str = ""
    sealed_secret: bytes = b""
    created_unix_ms: int = 0
    expires_unix_ms: int = 0
    grants: dict[str, tuple[BucketRight, ...]] = {}
    rights: tuple[ClusterRight, ...] = ()
    policy: str = ""
    username: str = ""
    expects_deny: bool = False
    trust: Trust | None = None
    provider: Provider | None = None
    revoked: dict[bytes, int] = {}
    is_disabled: bool = False
    self_service: bool = False
    from_minio: bool = False
    uid: bytes = b""
    groups: dict[str, bytes] = {}
    attached: dict[str, bytes] = {}
    parent: str = ""
    parent_uid: bytes = b""
    accounts: dict[str, bytes] = {}
    description: str = ""
    changed_unix_ms: int = 0
    expects_removal: bool = False
    purge: tuple[str, ...] = ()
    bucket: str = ""
    folder: str = ""
    bucket_id: str = ""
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


_DEFAULTS = asdict(_Stored(id=""))
_decoder = msgspec.msgpack.Decoder(_Stored)


def encode_key(record: AccessRecord) -> bytes:
    """Return the stored form of a record."""
    purge: tuple[str, ...] = ()
    if isinstance(record, Grantee):
        purge = tuple(scope for scope, rights in record.grants.items() if "purge" in rights)
        for scope in purge:
            record = record.without_grant(scope, ("purge",))
    fields = {"purge": purge, **asdict(record), **record.foreign}
    del fields["foreign"]
    return msgspec.msgpack.encode(_Stored(**fields))


def decode_key(data: bytes) -> AccessRecord:
    """Return the record that is stored in this form."""
    stored = _decoder.decode(data)
    if stored.expires_unix_ms > LAST_UNIX_MS:
        stored = replace(stored, expires_unix_ms=LAST_UNIX_MS)
    kind = _kind_of(stored)
    fields: dict[str, Any] = {name: value for name, value in asdict(stored).items() if value != _DEFAULTS[name]}
    own = {name: fields.pop(name) for name in kind.__struct_fields__ if name in fields}
    purge = fields.pop("purge", ()) if issubclass(kind, Grantee) else ()
    record = kind(**own, foreign=fields)
    if isinstance(record, Grantee):
        for scope in purge:
            record = record.with_grant(scope, ("purge",))
    return record


def _kind_of(stored: _Stored) -> type[AccessRecord]:
    if stored.id.startswith(GROUP_PREFIX):
        return GroupRecord
    if stored.id.startswith(POLICY_PREFIX):
        return PolicyRecord
    if stored.id.startswith(LINK_PREFIX):
        return LinkRecord
    if stored.id == ANONYMOUS_ID:
        return AnonymousRecord
    if stored.provider is not None:
        return ProviderRecord
    if stored.trust is not None:
        return RoleRecord
    return AccountRecord if stored.parent else UserRecord
