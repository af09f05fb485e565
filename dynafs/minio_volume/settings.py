"""Reads the settings of buckets, the users and the server's configuration from .minio.sys."""

import struct
from contextlib import suppress
from functools import cache, partial
from typing import Any

import msgspec

from dynafs.minio_volume.model import Unreadable
from dynafs.minio_volume.sealing import derive_key, looks_sealed, unseal
from dynafs.minio_volume.volume import HEADER_SIZE_BYTES, Volume

_TIME = struct.Struct(">qi")
#: Each file has its own salt, and one start reads the files several times.
_remembered_key = cache(derive_key)
_ROOT_VARIABLES = "MINIO_ROOT_USER and MINIO_ROOT_PASSWORD (or MINIO_ACCESS_KEY and MINIO_SECRET_KEY)"


class BucketSettings(msgspec.Struct):
    """The documents of a bucket, which are empty or None if they are not set."""

    created: msgspec.msgpack.Ext | None = msgspec.field(name="Created", default=None)
    policy: bytes | None = msgspec.field(name="PolicyConfigJSON", default=None)
    quota: bytes | None = msgspec.field(name="QuotaConfigJSON", default=None)
    versioning: bytes | None = msgspec.field(name="VersioningConfigXML", default=None)
    object_lock: bytes | None = msgspec.field(name="ObjectLockConfigXML", default=None)
    lifecycle: bytes | None = msgspec.field(name="LifecycleConfigXML", default=None)
    tagging: bytes | None = msgspec.field(name="TaggingConfigXML", default=None)
    encryption: bytes | None = msgspec.field(name="EncryptionConfigXML", default=None)
    notification: bytes | None = msgspec.field(name="NotificationConfigXML", default=None)
    replication: bytes | None = msgspec.field(name="ReplicationConfigXML", default=None)

    @property
    def created_ms(self) -> int:
        """When the bucket was created, 0 if that is unknown."""
        if self.created is None or len(bytes(self.created.data)) != _TIME.size:
            return 0
        seconds, nanoseconds = _TIME.unpack(self.created.data)
        return int(max(1000 * seconds + nanoseconds // 1_000_000, 0))


def bucket_settings(volume: Volume, bucket: str) -> BucketSettings:
    """Return the settings of a bucket. Raises Unreadable."""
    name = f"buckets/{bucket}/.metadata.bin"
    if (data := volume.system_file(name)) is None:
        return BucketSettings(policy=volume.system_file(f"buckets/{bucket}/policy.json"))
    try:
        return msgspec.msgpack.decode(data[HEADER_SIZE_BYTES:], type=BucketSettings)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise Unreadable(f".minio.sys/{name} is damaged: {error}") from None


def plain_document(data: bytes) -> dict[str, Any] | None:
    """Return the JSON object in a file, or None. The first byte does not tell, since a salt can begin with any."""
    with suppress(msgspec.DecodeError, UnicodeError, RecursionError):
        return msgspec.json.decode(data, type=dict[str, Any])
    return None


def config_document(path: str, data: bytes, user: str, password: str) -> dict[str, Any]:
    """Return the JSON object in a file below config/, which the root's credentials may have sealed.

    Raises Unreadable.
    """
    name = f".minio.sys/config/{path}"
    if (document := plain_document(data)) is not None:
        return document
    if data.startswith(b"\1") and b'"kmskey"' in data:
        raise Unreadable(f"{name} is encrypted by a KMS key")
    if not looks_sealed(data):
        raise Unreadable(f"{name} is damaged")
    key_for = partial(_remembered_key, f"{user}:{password}".encode(errors="surrogateescape"))
    if not password or (document := plain_document(unseal(data, key_for) or b"")) is None:
        cause = "the given ones do not open it, or it is damaged" if password else "none are given"
        advice = f"set {_ROOT_VARIABLES} to the pair that MinIO last ran with"
        raise Unreadable(f"{name} is encrypted by the root's credentials, and {cause}; {advice}")
    return document
