"""What lifecycle rules would delete, and when they start to."""

import msgspec
from msgspec import UNSET, UnsetType

from dynafs.api.scalars import Count, UnixMs
from dynafs.api.versions import VersioningChange
from dynafs.core.files.lifecycle import Lifecycle, LifecycleRules


class RuleProposal(VersioningChange, frozen=True):
    """A change to preview. Omitted fields stay as they are.

    rules: the lifecycle rules that would replace all stored ones.
    always_counts: whether to count what is due even if the new rules delete no more than the stored ones.
    """

    rules: LifecycleRules | UnsetType = UNSET
    always_counts: bool = True


class DueCount(msgspec.Struct, frozen=True):
    """What is already due for deletion under a bucket's lifecycle rules.

    versions: the number of noncurrent versions and delete markers.
    size_bytes: the total size of the objects and versions.
    is_complete: false if more may be due, because time ran out, a listing failed, or the key may not list.
    """

    objects: Count = 0
    versions: Count = 0
    uploads: Count = 0
    size_bytes: Count = 0
    is_complete: bool = True


class WaitingChange(msgspec.Struct, frozen=True):
    """One change of lifecycle rules that waits.

    rule_ids: the rules that it has changed.
    earlier: the rules to store in order to cancel only this change.
    is_for_suspension: if true, it is cancelled by enabling versioning again.
    """

    rule_ids: list[str]
    earlier: Lifecycle
    is_for_suspension: bool


class RuleWait(msgspec.Struct, frozen=True):
    """The waiting period of lifecycle rules that delete more than before.

    rule_ids: the rules that are waiting.
    until_unix_ms: when the last of them starts, or null if none is waiting.
    earlier: the rules to store in order to cancel all changes that wait.
    is_for_suspension: if true, the change is cancelled by enabling versioning again.
    is_paused: whether the job `lifecycle` is paused, so that no rule deletes anything.
    older_nodes: always empty.
    latest: the most recent of the changes, or null if none is waiting.
    """

    rule_ids: list[str]
    until_unix_ms: UnixMs | None
    earlier: Lifecycle
    is_for_suspension: bool
    is_paused: bool
    older_nodes: list[str]
    latest: WaitingChange | None = None


class RulePreview(msgspec.Struct, frozen=True):
    """A bucket as it would be after a change.

    due: what would be due for deletion, or null if it was not counted.
    summary: that count as a sentence.
    """

    bucket: str
    lifecycle: Lifecycle
    wait: RuleWait
    due: DueCount | None
    summary: str
