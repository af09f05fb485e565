"""Server-side encryption (SSE-S3). Master keys appear as fingerprints only."""

from typing import Annotated

import msgspec

from dynafs.api.result import Result
from dynafs.api.scalars import Count


class NodeMasterKey(Result, frozen=True):
    """state: "ok", "missing", "wrong", "keyless" by its settings, "rotating" while it needs its previous key, or
    "down". fingerprint: of its master key, empty without one."""

    node: str
    state: str
    fingerprint: str


class OtherMasterKey(Result, frozen=True):
    """A master key that some objects need, besides that of new objects. nodes: the running ones that have it."""

    fingerprint: str
    is_given_up: bool
    nodes: list[str]


class EncryptionStatus(Result, frozen=True):
    """is_for_all: every bucket encrypts new objects. fingerprint: of the master key that wraps the store keys.
    is_unfinished: turning it on or a rotation was interrupted, and should be repeated. is_giving_up: the same for
    giving up a lost key."""

    is_on: bool
    is_for_all: bool
    fingerprint: str
    store_keys: Count
    is_unfinished: bool
    nodes: list[NodeMasterKey]
    other_keys: list[OtherMasterKey] = []
    is_giving_up: bool = False


class SavedKey(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """fingerprint: of the master key of which the operator has saved a copy. It must be that of the nodes."""

    fingerprint: str


class EncryptionChoice(SavedKey, frozen=True):
    """is_for_all: whether every bucket encrypts new objects; null leaves that as it is. While encryption is on, false
    needs no key, and the fingerprint may be empty."""

    is_for_all: bool | None = None


class UnreadableFiles(Result, frozen=True):
    """What needs a lost master key in one bucket. versions: noncurrent ones and siblings. uploads: unfinished ones in
    parts."""

    files: Count = 0
    versions: Count = 0
    uploads: Count = 0

    def plus(self, other: "UnreadableFiles") -> "UnreadableFiles":
        """Return the sum of two counts."""
        return UnreadableFiles(self.files + other.files, self.versions + other.versions, self.uploads + other.uploads)


class GiveUpPlan(Result, frozen=True):
    """lost: the master keys that no member has. new_fingerprint: of the members' key, with which encryption goes on;
    empty if they have none, and it is turned off. not_asked: members that are out and do not answer. is_exact: false if
    the counts may include readable objects. buckets: those with unreadable objects in this step of the count. after:
    where the next step begins, null at the end."""

    lost: list[str]
    new_fingerprint: str
    not_asked: list[str]
    is_exact: bool
    buckets: dict[str, UnreadableFiles]
    after: str | None


class GiveUpQuery(msgspec.Struct, frozen=True):
    """Which step of the count to take."""

    after: Annotated[str, msgspec.Meta(description="`after` of the previous step")] = ""


class LostKeys(SavedKey, frozen=True):
    """lost: as in the plan. fingerprint: empty if no member has a master key."""

    lost: list[str]


class BucketEncryption(Result, frozen=True):
    """is_on: new objects are encrypted. is_for_all: that is so in every bucket, whatever its own setting."""

    is_on: bool
    is_for_all: bool


class BucketEncryptionChoice(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Whether a bucket encrypts new objects."""

    is_on: bool
