"""The changes that a request can make to an existing version. A version_id of None names the current version."""

from enum import StrEnum

import msgspec

from dynafs.files.history.locks import Retention
from dynafs.files.write_condition import WriteCondition


class Guard(StrEnum):
    """What a version must still be when it is removed. LONE_MARKER: a delete marker and the file's only version."""

    NONCURRENT = "noncurrent"
    LONE_MARKER = "lone_marker"


class Purge(msgspec.Struct, frozen=True, tag=True):
    """Remove a version for good. condition: on that version."""

    version_id: str
    bypasses_governance: bool = False
    guard: Guard | None = None
    condition: WriteCondition | None = None


class SetTags(msgspec.Struct, frozen=True, tag=True):
    """Replace the tags of a version. tags: as `files.tags.encoded_tags` returns them."""

    version_id: str | None
    tags: str


class SetRetention(msgspec.Struct, frozen=True, tag=True):
    """Replace the retention of a version; None removes it."""

    version_id: str | None
    retention: Retention | None
    bypasses_governance: bool = False


class SetLegalHold(msgspec.Struct, frozen=True, tag=True):
    """Place or lift the legal hold of a version."""

    version_id: str | None
    is_on: bool


Amendment = SetTags | SetRetention | SetLegalHold
Change = Purge | Amendment
