"""What lifecycle rules would delete, and when they start to."""

from msgspec import UNSET, UnsetType

from dynafs.api.result import Result
from dynafs.api.scalars import Count, UnixMs
from dynafs.api.versions import VersioningChange
from dynafs.files.lifecycle import Lifecycle, LifecycleRules


class RuleProposal(VersioningChange, frozen=True):
    """A change to preview; what is left out stays as it is. rules: replace all rules. always_counts: count even if the
    rules delete no more than those that are stored."""

    rules: LifecycleRules | UnsetType = UNSET
    always_counts: bool = True


class DueCount(Result, frozen=True):
    """What is already due. versions: noncurrent ones and delete markers. size_bytes: of objects and versions.
    is_complete: false if the time ran out, a listing failed, or the key may not list; there may be more."""

    objects: Count = 0
    versions: Count = 0
    uploads: Count = 0
    size_bytes: Count = 0
    is_complete: bool = True


class RuleWait(Result, frozen=True):
    """rule_ids: the rules that delete more than before, and wait. until_unix_ms: when the last of them starts, null if
    none waits. earlier: store these rules to cancel. is_for_suspension: to cancel, enable versioning again.
    is_paused: the job `lifecycle` is paused, so no rule deletes. older_nodes: their release knows no wait."""

    rule_ids: list[str]
    until_unix_ms: UnixMs | None
    earlier: Lifecycle
    is_for_suspension: bool
    is_paused: bool
    older_nodes: list[str]


class RulePreview(Result, frozen=True):
    """A bucket as it would be after a change. due: null if it was not counted. summary: the count as a sentence."""

    bucket: str
    lifecycle: Lifecycle
    wait: RuleWait
    due: DueCount | None
    summary: str
