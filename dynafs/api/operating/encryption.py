"""Server-side encryption (SSE-S3). Master keys appear as fingerprints only."""

import msgspec

from dynafs.api.result import Result
from dynafs.api.scalars import Count


class NodeMasterKey(Result, frozen=True):
    """state: "ok", "missing", "wrong", "keyless" by its settings, "rotating" while it needs its previous key, or
    "down". fingerprint: of its master key, empty without one."""

    node: str
    state: str
    fingerprint: str


class EncryptionStatus(Result, frozen=True):
    """is_for_all: every bucket encrypts new files. fingerprint: of the master key that wraps the store keys.
    is_unfinished: turning it on or a rotation was interrupted, and should be repeated."""

    is_on: bool
    is_for_all: bool
    fingerprint: str
    store_keys: Count
    is_unfinished: bool
    nodes: list[NodeMasterKey]


class SavedKey(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """fingerprint: of the master key of which the operator has saved a copy. It must be that of the nodes."""

    fingerprint: str


class EncryptionChoice(SavedKey, frozen=True):
    """is_for_all: whether every bucket encrypts new files; null leaves that as it is."""

    is_for_all: bool | None = None


class BucketEncryption(Result, frozen=True):
    """is_on: new files are encrypted. is_for_all: that is so in every bucket, whatever its own setting."""

    is_on: bool
    is_for_all: bool


class BucketEncryptionChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Whether a bucket encrypts new files."""

    is_on: bool
