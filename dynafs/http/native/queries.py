"""Query parameters of the native API."""

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from dynafs.api.scalars import BucketId, BucketName, BytesPerS, PastTime, VersionId
from dynafs.core.files.manifest import PAGE_CHUNKS
from dynafs.core.files.name import BUCKET_PATTERN
from dynafs.core.files.notifications import CREATED, REMOVED
from dynafs.core.ring.names import NODE_PATTERN

#: A JSON string without escapes.
_QUOTED = r'"[^"\\\x00-\x1f]*"'
_CURSOR = "^([A-Za-z0-9_-]{4})*([A-Za-z0-9_-]{2}(==|[A-Za-z0-9_-]=))?$"

#: The limit is the cluster's n.
R = Annotated[int, Meta(ge=1, le=1000, extra={"limit": "n"}, description="replica nodes that a read asks")]
W = Annotated[int, Meta(ge=1, le=1000, extra={"limit": "n"}, description="replica nodes that must confirm a write")]
Consistency = Annotated[Literal["strong", "available"], Meta(description="what the quorum promises")]
#: The limit is the setting limits.listing_rows_max.
Rows = Annotated[int, Meta(ge=1, le=1 << 30, extra={"limit": "listing_rows_max"}, description="rows of the page")]
#: Each bucket of a page takes a read of its policy.
BucketRows = Annotated[int, Meta(ge=1, le=100, description="buckets of the page")]
Cursor = Annotated[str, Meta(description="`cursor` of the page before", extra_json_schema={"pattern": _CURSOR})]
VersionStamp = Annotated[str, Meta(description="one of several concurrent versions")]
Prefix = Annotated[str, Meta(description="only names that begin with it")]
Delimiter = Annotated[str, Meta(description="folds names that have it after the prefix")]
FirstChunk = Annotated[int, Meta(ge=0, le=1 << 40, description="first chunk to list")]
ChunkRows = Annotated[int, Meta(ge=1, le=PAGE_CHUNKS, description="chunks to list")]
IsForRestart = Annotated[bool, Meta(description="true: the node is back within a minute")]
RateLimit = Annotated[BytesPerS, Meta(description="for each node; 0 removes the limit")]
ArchivedNames = Annotated[
    str,
    Meta(
        description="JSON list of names below the prefix, folders with a slash at the end; left out: everything",
        extra_json_schema={"pattern": rf"^(\[({_QUOTED}(,{_QUOTED})*)?\])?$"},
    ),
]
_ANY_NODE = {"pattern": rf"^((?!\.{{1,2}}$){NODE_PATTERN})?$"}
JobNode = Annotated[
    str,
    Meta(
        description="whose job; left out or empty: that of the node which serves the request",
        extra_json_schema=_ANY_NODE,
    ),
]
Watched = Annotated[
    Literal["cluster", "activity", "jobs", "files"],
    Meta(description="`jobs`: of `node`; `files`: of `bucket`, needs permission to read it, all others to inspect"),
]
WatchedBucket = Annotated[str, Meta(description="whose objects; goes with watch=files")]
JudgedBucket = Annotated[
    str,
    Meta(
        description="whose `bucket_rights` to show; left out or empty: none",
        extra_json_schema={"pattern": f"^({BUCKET_PATTERN.pattern})?$"},
    ),
]
OneVersion = Annotated[VersionId, Meta(description="one version of the object, from a listing of versions")]
Bypass = Annotated[bool, Meta(description="override a governance retention; takes the admin permission")]
InTrash = Annotated[bool, Meta(description="true: `version_id` may be in the trash; takes the admin permission")]
IsDeep = Annotated[bool, Meta(description="read and verify every chunk")]


class QuorumQuery(msgspec.Struct, frozen=True):
    """The quorum of one request; what is left out is the bucket's."""

    r: R | None = None
    w: W | None = None
    consistency: Consistency | None = None


class VersionQuery(QuorumQuery, frozen=True):
    """A version by its id or by a time; without either, the current one."""

    version_id: OneVersion | None = None
    at: PastTime | None = None
    trash: InTrash = False


class DeleteQuery(QuorumQuery, frozen=True):
    """The parameters of a delete. With a version id, that version is removed."""

    version_id: OneVersion | None = None
    bypass_governance: Bypass = False


class TagsQuery(msgspec.Struct, frozen=True):
    """Whose tags; without an id, those of the current version."""

    version_id: OneVersion | None = None


class AclQuery(msgspec.Struct, frozen=True):
    """Whose ACL; without an id, that of the current version."""

    version_id: OneVersion | None = None


class LegalHoldQuery(msgspec.Struct, frozen=True):
    """Which version to lock; without an id, the current one."""

    version_id: OneVersion | None = None


class RetentionQuery(LegalHoldQuery, frozen=True):
    """Which version to lock, and whether its retention may be weakened."""

    bypass_governance: Bypass = False


class ReadQuery(VersionQuery, frozen=True):
    """Which version to read, and how."""

    version: VersionStamp | None = None


class PageQuery(QuorumQuery, frozen=True):
    """One page of a listing."""

    limit: Rows | None = None
    cursor: Cursor = ""


class BucketsQuery(msgspec.Struct, frozen=True):
    """One page of the buckets."""

    limit: BucketRows = 100
    cursor: Cursor = ""


class DeletedBucketsQuery(BucketsQuery, frozen=True):
    """One page of the deleted buckets."""

    bucket: Annotated[BucketName, Meta(description="only those that had this name")] | None = None


class TrashQuery(msgspec.Struct, frozen=True):
    """Whose trash; without an id, that of the bucket which has the name, or had it last."""

    bucket_id: Annotated[BucketId, Meta(description="of a deleted bucket; only for operators")] | None = None


class QuotaQuery(msgspec.Struct, frozen=True):
    """A limit as people type it."""

    size: Annotated[str, Meta(description="such as `1.5 TiB`, in place of the body's `size_bytes_max`")] | None = None
    count_uploads: Annotated[bool, Meta(description="whether incomplete uploads count; default: as before")] | None = (
        None
    )


class ListingQuery(PageQuery, frozen=True):
    """One page of a bucket's files."""

    prefix: Prefix = ""
    delimiter: Delimiter = ""


class FilesQuery(ListingQuery, frozen=True):
    """One page of a bucket's files, as they are or as they were."""

    at: PastTime | None = None
    deleted: Annotated[
        bool, Meta(description="the deleted objects that can be brought back; with `at`, since then")
    ] = False


class UploadsQuery(msgspec.Struct, frozen=True):
    """One page of a bucket's incomplete uploads."""

    prefix: Prefix = ""
    limit: Annotated[int, Meta(ge=1, le=100, description="uploads of the page")] = 100
    cursor: Cursor = ""


class AbortQuery(msgspec.Struct, frozen=True):
    """A condition that protects an upload in progress."""

    idle_s: Annotated[int, Meta(ge=0, le=1 << 40, description="only if it has got no part for so long")] | None = None


class HistoryQuery(msgspec.Struct, frozen=True):
    """One page of a file's versions."""

    limit: Rows | None = None
    cursor: Cursor = ""
    trash: Annotated[
        bool, Meta(description="those in the trash instead, up to 1,000 of each object; `limit` counts objects")
    ] = False


class VersionsQuery(HistoryQuery, frozen=True):
    """One page of a bucket's versions."""

    prefix: Prefix = ""
    delimiter: Delimiter = ""
    latest: Annotated[bool, Meta(description="only the latest version or delete marker of each path")] = False


class ArchiveQuery(msgspec.Struct, frozen=True):
    """Which files an archive has."""

    prefix: Prefix = ""
    names: ArchivedNames = ""
    at: PastTime | None = None


class MetadataQuery(VersionQuery, frozen=True):
    """Which chunks of a file to list."""

    first: FirstChunk = 0
    limit: ChunkRows = PAGE_CHUNKS


class ExplainQuery(msgspec.Struct, frozen=True):
    """Which version of a file to explain."""

    version_id: OneVersion | None = None


class DrainQuery(msgspec.Struct, frozen=True):
    """How a node is drained."""

    for_restart: IsForRestart = False


class RestartQuery(msgspec.Struct, frozen=True):
    """How a node is restarted."""

    force: Annotated[bool, Meta(description="true: even if requests fail meanwhile")] = False


class RateQuery(msgspec.Struct, frozen=True):
    """A rate limit."""

    bytes_per_s_max: RateLimit


class JobQuery(msgspec.Struct, frozen=True):
    """Whose job it is."""

    node: JobNode = ""


class WatchQuery(msgspec.Struct, frozen=True):
    """The parameters for a stream of a bucket's events."""

    prefix: Annotated[str, Meta(description="only names that begin with it; `*` is any text")] = ""
    suffix: Annotated[str, Meta(description="only names that end with it; `*` is any text")] = ""
    events: Annotated[str, Meta(description="names of events, with commas")] = f"{CREATED},{REMOVED}"


class TargetRemovalQuery(msgspec.Struct, frozen=True):
    """The parameters for the removal of a target."""

    force: Annotated[bool, Meta(description="true: even if it is in use; its events are discarded")] = False


class EventsQuery(JobQuery, frozen=True, kw_only=True):
    """What to wait for."""

    watch: Watched
    bucket: WatchedBucket = ""


class AccountsQuery(msgspec.Struct, frozen=True):
    """Whose service accounts to list."""

    parent: Annotated[str, Meta(description="id of their parent; default: the caller")] = ""


class SessionQuery(msgspec.Struct, frozen=True):
    """Where rights are of interest."""

    bucket: JudgedBucket = ""


class AccessQuery(msgspec.Struct, frozen=True):
    """Where the caller wants to act."""

    bucket: Annotated[BucketName, Meta(description="which need not exist")]
    path: Annotated[str, Meta(description="an object, or a folder with its slash")] = ""
    anonymous: Annotated[bool, Meta(description="only the actions that the same client has without a key")] = False


class SpecQuery(msgspec.Struct, frozen=True):
    """How a spec is applied."""

    dry_run: Annotated[bool, Meta(description="only validate, and return the difference")] = False
    prune: Annotated[bool, Meta(description="remove the keys, empty buckets and settings that the spec omits")] = False


class ClosingQuery(msgspec.Struct, frozen=True):
    """How public access is closed."""

    dry_run: Annotated[bool, Meta(description="only return what would change")] = False


class CensusQuery(JobQuery, frozen=True):
    """How thorough a census is."""

    deep: IsDeep = False


class LostQuery(msgspec.Struct, frozen=True):
    """Which step of the search for lost objects."""

    after: Annotated[str, Meta(max_length=4096, description="from the previous step")] = ""
    limit: Annotated[int, Meta(ge=1, le=1000, description="objects after which the step ends")] = 1000


class JobRateQuery(JobQuery, frozen=True, kw_only=True):
    """A rate limit of one job."""

    bytes_per_s_max: RateLimit
