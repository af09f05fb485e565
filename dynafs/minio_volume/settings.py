"""Reads the settings of buckets, the users and the server's configuration from .minio.sys."""

import struct
from collections.abc import Iterator
from typing import TypeVar

import msgspec

from dynafs.minio_volume.model import Unreadable
from dynafs.minio_volume.volume import HEADER_SIZE_BYTES, Volume

T = TypeVar("T")
_TIME = struct.Struct(">qi")
#: {subsystem: the key that turns it on}. With these, another service decides who may do what.
_EXTERNAL = {
    "identity_openid": "config_url",
    "identity_ldap": "server_addr",
    "identity_plugin": "url",
    "identity_tls": "enable",
    "policy_plugin": "url",
    "policy_opa": "url",
    "etcd": "endpoints",
}
_OFF = ("", "off", "false", "no", "0", "disabled")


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


class _Setting(msgspec.Struct):
    key: str
    value: str


def bucket_settings(volume: Volume, bucket: str) -> BucketSettings:
    """Return the settings of a bucket. Raises Unreadable."""
    name = f"buckets/{bucket}/.metadata.bin"
    if (data := volume.system_file(name)) is None:
        return BucketSettings(policy=volume.system_file(f"buckets/{bucket}/policy.json"))
    try:
        return msgspec.msgpack.decode(data[HEADER_SIZE_BYTES:], type=BucketSettings)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise Unreadable(f".minio.sys/{name} is damaged: {error}") from None


def documents(volume: Volume, folder: str, kind: type[T], ending: str = "") -> Iterator[tuple[str, T]]:
    """Yield the relative path and JSON of each file with an ending below a folder of config/. Raises Unreadable."""
    for path, data in (one for one in volume.system_files(f"config/{folder}") if one[0].endswith(ending)):
        name = f".minio.sys/config/{folder}/{path}".removesuffix("/")
        if not data.lstrip().startswith(b"{"):
            raise Unreadable(f"{name} is encrypted, by a KMS key or by the root password, or it is damaged")
        try:
            yield path, msgspec.json.decode(data, type=kind)
        except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
            raise Unreadable(f"{name} is damaged: {error}") from None


def access_settings(volume: Volume) -> list[str]:
    """Return the server's stored settings that change who may do what. Raises Unreadable."""
    found = []
    for _, subsystems in documents(volume, "config.json", dict[str, msgspec.Raw]):
        found += [name for name in _EXTERNAL if any(_is_on(name, one) for one in _targets(subsystems, name))]
        if any((target.get("root_access") or "on") in _OFF for target in _targets(subsystems, "api")):
            found.append("api root_access=off")
    return found


def _is_on(subsystem: str, target: dict[str, str]) -> bool:
    return target.get(_EXTERNAL[subsystem], "") not in _OFF and (target.get("enable") or "on") not in _OFF


def _targets(subsystems: dict[str, msgspec.Raw], name: str) -> list[dict[str, str]]:
    try:
        targets = msgspec.json.decode(subsystems.get(name, b"null"), type=dict[str, list[_Setting] | None] | None)
    except msgspec.DecodeError:
        return []  # until October 2019, the file had another form
    return [{one.key: one.value.lower() for one in settings or ()} for settings in (targets or {}).values()]
