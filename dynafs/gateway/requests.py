"""What a client asks for, in terms that all APIs share."""

from enum import Enum, auto
from typing import NamedTuple

from dynafs.causality import Context
from dynafs.contents.file_keys import Encryption
from dynafs.contents.outcomes import RequestKey
from dynafs.contents.publish import Recheck
from dynafs.coordinator.forwarding import Receipt
from dynafs.events.event import Actor, FindActor
from dynafs.files import FileName
from dynafs.files.history.locks import NO_LOCK, Lock
from dynafs.files.notifications import PUT
from dynafs.files.write_condition import WriteCondition


class QuorumOverride(NamedTuple):
    """What one request wants instead of its bucket's values; None keeps a value."""

    r: int | None = None
    w: int | None = None
    consistency: str | None = None


NO_OVERRIDE = QuorumOverride()


class Replaces(Enum):
    """What a write replaces if its API cannot carry a context."""

    CURRENT = auto()
    """The versions that exist when the write begins. One that is stored meanwhile stays as a sibling."""


class Write(NamedTuple):
    """A write or a delete of one file.

    request: the idempotency key. replaces: in a keep-both bucket, the versions of a context that the client has read,
    or the current ones; with None, a write adds a sibling and a delete removes all versions. creates_bucket: a missing
    bucket is created with the default policy, except by a delete or a multipart completion. lock: of the new version;
    without a retention it gets the bucket's default. marks_missing: in a versioned bucket, a delete adds a marker even
    if there is no file. recheck: see `Recheck`. event: see `WriteTarget`; a copy or a completion replaces the default.
    encryption: None for the default of the bucket.
    """

    name: FileName
    condition: WriteCondition | None = None
    request: RequestKey | None = None
    replaces: Context | Replaces | None = None
    quorum: QuorumOverride = NO_OVERRIDE
    creates_bucket: bool = False
    lock: Lock = NO_LOCK
    marks_missing: bool = False
    recheck: Recheck | None = None
    event: str = PUT
    actor: FindActor = Actor
    encryption: Encryption | None = None


class CopySource(NamedTuple):
    """The file that a copy reads. session: see `FileGateway.stat`. is_moved: it is deleted after the copy. request: the
    idempotency key of that delete. version_id: None for the current version. customer_key: of an SSE-C file; without
    it, the copy has the same key. keeps_encryption: the copy is no new file, so the bucket's default does not apply."""

    name: FileName
    session: str | None = None
    is_moved: bool = False
    request: RequestKey | None = None
    version_id: str | None = None
    customer_key: bytes | None = None
    keeps_encryption: bool = False


class Written(NamedTuple):
    """A confirmed write. is_available: its bucket is, so the client needs a session token to be sure to read it.
    source_version_id: of the version that a copy has read."""

    receipt: Receipt
    is_available: bool
    source_version_id: str = ""
