"""Versioning: a bucket's configuration, listings of versions, and restores."""

from typing import Annotated, Literal

import msgspec
from msgspec import UNSET, Meta, UnsetType

from dynafs.api.deleted_buckets import RevivedBucket
from dynafs.api.errors import ErrorDetail
from dynafs.api.files import Ending
from dynafs.api.locks import VersionRetention
from dynafs.api.scalars import BucketId, BucketName, Count, PastTime, UnixMs, VersionId
from dynafs.api.times import iso_time
from dynafs.core.files.lifecycle import Days
from dynafs.core.files.versioning import DefaultRetention, VersioningMode
from dynafs.errors import RequestInvalid

COPIED_LATER = "copies by `dynafs mirror` have the time at which they were copied"

RestoreAction = Literal["restored", "deleted", "unavailable", "conflict", "failed"]


class BucketVersioning(msgspec.Struct, frozen=True):
    """How a bucket keeps history.

    keep_days: how long a version is kept after it was replaced or deleted. Null means forever.
    other_rules: the ids of other lifecycle rules that remove versions, possibly sooner.
    trash_keep_s: how long the trash keeps a version that ends now, 0 if it does not.
    """

    bucket: str
    status: VersioningMode
    keep_days: Days | None
    other_rules: list[str]
    object_lock: bool
    default_retention: DefaultRetention | None
    trash_keep_s: float = 0


class VersioningChange(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """New values for BucketVersioning; what is left out stays as it is."""

    status: Literal["enabled", "suspended"] | UnsetType = UNSET
    keep_days: Days | UnsetType | None = UNSET


class VersionEntry(msgspec.Struct, frozen=True):
    """A version or delete marker in a listing. Locks are shown only to a key that may read the object.

    ended: only in a listing of the trash.
    alias: the id that MinIO gave an imported version. S3 shows it, and it is accepted wherever `version_id` is.
    """

    path: str
    version_id: str
    is_latest: bool
    is_delete_marker: bool
    size_bytes: Count
    etag: str
    content_type: str
    modified_unix_ms: UnixMs
    metadata: dict[str, str]
    headers: dict[str, str]
    retention: VersionRetention | None
    legal_hold: bool
    ended: Ending | UnsetType = UNSET
    alias: str | UnsetType = UNSET


class VersionPage(msgspec.Struct, frozen=True):
    """A page of versions, by path and newest first.

    cursor: the cursor of the next page, or null on the last page.
    """

    bucket: str
    versions: list[VersionEntry]
    prefixes: list[str]
    cursor: str | None


class RestoreRequest(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A request to carry out one page of a restore.

    at: may be left out with `deleted_only`, which then goes back as far as it can.
    path: "" selects the bucket, "a/" a folder, and "a" both the object a and the folder a/.
    cursor: the cursor from the previous page. It carries the time that `at` meant on the first page.
    limit: how many objects to examine.
    deleted_only: bring back the objects that were deleted since then, and change no others.
    by_key: undo only what the access key with this id, its service accounts and its sessions did. It takes `admin`.
    version_id: instead of all these, bring back this version of the object `path`, which may be in the trash.
    bucket_id: the deleted bucket to bring back, if `at` does not tell which. Only operators bring one back.
    to: the name that it gets. By default that is its own, or one that is derived from it if that is taken.
    started_unix_ms: that of an interrupted restore, to continue it. What was written since then is left alone.
    """

    at: PastTime | None = None
    path: str = ""
    dry_run: bool = False
    cursor: str = ""
    limit: Annotated[int, Meta(ge=1, le=1000)] = 250
    deleted_only: bool = False
    by_key: Annotated[str, Meta(min_length=1, max_length=1024)] | None = None
    version_id: VersionId | None = None
    bucket_id: BucketId | None = None
    to: BucketName | None = None
    started_unix_ms: UnixMs | None = None

    @property
    def is_of_all_changes(self) -> bool:
        """Whether it undoes everything since `at`."""
        return not (self.deleted_only or self.by_key or self.version_id)

    def check(self) -> None:
        """Raise RequestInvalid unless the fields fit together."""
        if self.version_id is None:
            if self.at is None and not self.deleted_only:
                raise RequestInvalid("at", "give the time to go back to; only deleted_only and version_id need none")
        elif self.at is not None or self.deleted_only or self.by_key:
            raise RequestInvalid("version_id", "it excludes at, deleted_only and by_key")
        elif not self.path:
            raise RequestInvalid("path", "name the object whose version is to be restored")


class RestoreChange(msgspec.Struct, frozen=True):
    """An object that differed from its earlier state.

    action: "restored" from `version_id`; "deleted", because it did not exist then; or left alone as "unavailable" (its
    version of that time is not kept), "conflict" (it was written meanwhile) or "failed". `error` may say more.
    """

    path: str
    action: RestoreAction
    version_id: str
    size_bytes: Count
    error: ErrorDetail | None = None


class RestoreProgress(msgspec.Struct, frozen=True):
    """What one page of a restore did, or would do.

    at_unix_ms: the time to which `at` was resolved, or 0 without one.
    started_unix_ms: when the restore began. Restoring to this time undoes all its pages.
    warnings: why the history of the requested time may be incomplete.
    cursor: the cursor of the next page, or null on the last page.
    absent: how many of the unchanged objects exist neither then nor now.
    bucket_created_unix_ms: null from nodes before release 0.3.
    selected: how many of the objects have had changes of the kind to undo, even if they are already undone.
    is_kept: whether the trash has every version that has ended since then, so that no object is gone without a trace.
    revived: only if the restore is from a deleted bucket. Under its own name, that is only on the first page.
    author: the `by_key` that undoes the restore and spares the later work of others. Empty without `admin`.
    """

    bucket: str
    at_unix_ms: UnixMs
    started_unix_ms: UnixMs
    dry_run: bool
    changes: list[RestoreChange]
    unchanged: Count
    warnings: list[str]
    cursor: str | None
    absent: Count = 0
    bucket_created_unix_ms: UnixMs | None = None
    selected: Count = 0
    is_kept: bool = False
    revived: RevivedBucket | UnsetType = UNSET
    author: str = ""


class RestoreReport(msgspec.Struct, frozen=True):
    """The totals of all pages of a restore.

    counts: the number of objects for each action, and for "unchanged".
    notes: what suggests a wrong time, although nothing is lost.
    revived: only if the restore is from a deleted bucket.
    author: see `RestoreProgress`.
    """

    at_unix_ms: UnixMs
    started_unix_ms: UnixMs
    dry_run: bool
    counts: dict[str, int]
    warnings: list[str]
    bucket_created_unix_ms: UnixMs | None = None
    notes: list[str] = []
    revived: RevivedBucket | UnsetType = UNSET
    author: str = ""

    @property
    def is_complete(self) -> bool:
        """Whether no file had to be left alone, and nothing suggests that the state of that time is lost."""
        return not (self.warnings or any(self.counts[action] for action in ("unavailable", "conflict", "failed")))


def check_bucket_existed(bucket: str, at_ms: int, created_ms: int) -> None:
    """Raise RequestInvalid for a restore to a time before its bucket was made, which would delete every object."""
    if created_ms > at_ms:
        problem = f"the bucket {bucket} did not exist then; it was made at {iso_time(created_ms)}, and {COPIED_LATER}"
        advice = "choose a later time, or bring deleted objects back with `dynafs restore --deleted-only`"
        raise RequestInvalid("at", f"{problem}; {advice}")
