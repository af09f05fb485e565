"""The table of all routes: what each one does, takes and returns, and which right it needs.

The matcher, methods and `Allow`, parameters, access control and the OpenAPI document come from this table; the
reference page is tested against it.
"""

import json
from typing import Any, cast

import msgspec

from dynafs.api.acls import AclChange, AclModeChange, BucketFileAcls, FileAcl
from dynafs.api.buckets import Bucket, Buckets, NewBucketBody, QuorumChange
from dynafs.api.deleted_buckets import DeletedBuckets
from dynafs.api.deletes import DELETES_SIZE_BYTES_MAX, DeleteResults, FilesToDelete
from dynafs.api.files import BucketPage, FileMetadata, FilePage, Siblings, StoredFile, StoredFiles
from dynafs.api.keys import (
    Key,
    KeyExpiry,
    KeyGrantBody,
    Keys,
    KeySecret,
    Login,
    MadeKey,
    NewKey,
    Session,
    SignedUrl,
    UrlToSign,
)
from dynafs.api.lifecycle import RulePreview, RuleProposal, RuleWait
from dynafs.api.links import Link, Links, NewLink
from dynafs.api.locks import LegalHoldChange, ObjectLockChange, RetentionChange
from dynafs.api.notifications import NewTarget, Notifications, TargetList, TargetStatus, TargetTest
from dynafs.api.oidc import LoginChoices, LoginCode, LoginUrl, Providers, RevokedUser
from dynafs.api.operating.activity import Activity
from dynafs.api.operating.audit import AuditEntries
from dynafs.api.operating.audit_search import AuditPage
from dynafs.api.operating.clocks import DateConfirmation, TodaysDate
from dynafs.api.operating.encryption import (
    BucketEncryption,
    BucketEncryptionChoice,
    EncryptionChoice,
    EncryptionStatus,
    GiveUpPlan,
    GiveUpQuery,
    LostKeys,
    SavedKey,
)
from dynafs.api.operating.healing import Healing, HealingChoice, OutNode
from dynafs.api.operating.imports import ImportComparison, ImportedRange
from dynafs.api.operating.inspection import Logs, SettingsInForce
from dynafs.api.operating.jobs import Census, Hints, Jobs, JobStatus
from dynafs.api.operating.join_tokens import IssuedJoinToken, NewJoinToken
from dynafs.api.operating.losses import LostObjects
from dynafs.api.operating.nodes import ClusterView, Health, MachineAction, NodeAction, Readiness, RestartCheck, Throttle
from dynafs.api.operating.orphans import OrphanRemoval, Orphans
from dynafs.api.operating.placement import Explanation, Places
from dynafs.api.operating.reclaim import Reclaim
from dynafs.api.operating.ring import Ring, RingHistory, RingOwners, RingPlan, RingStatus, RingTransfers
from dynafs.api.operating.ring_changes import ExpelledNode, RingChange, RingCommit, TrustedNode
from dynafs.api.operating.ring_keys import RingKeys
from dynafs.api.operating.ring_recovery import ChosenRing, RecoveryCommit, RecoveryNodes, RecoveryPlan, RingChoice
from dynafs.api.operating.space import Space
from dynafs.api.operating.status import ClusterStatus
from dynafs.api.operating.trace_updates import TraceQuery
from dynafs.api.outcomes import Outcome
from dynafs.api.policies import AccessAnswer, AccessQuestion, PathAccess, PolicyDraft, PolicyProblems, PolicyText
from dynafs.api.public import PublicClosure, PublicEntries
from dynafs.api.search import FoundPage, Search
from dynafs.api.spec import SPEC_SIZE_BYTES_MAX, Spec, SpecOutcome
from dynafs.api.tags import FileTags, Tags
from dynafs.api.teams import (
    AccountChange,
    Accounts,
    AttachmentChange,
    ChangedAttachments,
    Group,
    Groups,
    MemberChange,
    NamedPolicies,
    NamedPolicy,
    NamedPolicyText,
    NewAccount,
)
from dynafs.api.trash import BucketTrash, BucketTrashes, EmptiedTrash, TrashChange, TrashEmptying
from dynafs.api.uploads import Copy, NewUpload, Upload, UploadPage, UploadPart
from dynafs.api.versions import BucketVersioning, RestoreProgress, RestoreRequest, VersioningChange, VersionPage
from dynafs.api.who import Accessors
from dynafs.core.access import Action
from dynafs.core.files.cors import Cors
from dynafs.core.files.lifecycle import Lifecycle
from dynafs.core.files.quota import Quota
from dynafs.core.files.website import Website
from dynafs.http.native import queries
from dynafs.http.native.acls import AclRoutes
from dynafs.http.native.archives import ArchiveRoutes
from dynafs.http.native.buckets import BucketRoutes, bucket_name
from dynafs.http.native.chunks import ChunkRoutes, chunk_id
from dynafs.http.native.deletes import DeleteRoutes
from dynafs.http.native.files import FileRoutes
from dynafs.http.native.forms import FormRoutes, folder
from dynafs.http.native.header_parameters import (
    CONDITIONS,
    DIGESTS,
    LOSSES,
    NAMED_CONDITIONS,
    NEW_BUCKET_CONDITION,
    QUOTA_CONDITION,
    RANGE,
    REPEATABLE,
    RULES_CONDITION,
    STORED,
    WRITE_CONDITIONS,
)
from dynafs.http.native.history.deleted_buckets import DeletedBucketRoutes
from dynafs.http.native.history.locks import LockRoutes
from dynafs.http.native.history.past import RestoreRoutes
from dynafs.http.native.history.trash import TrashRoutes
from dynafs.http.native.history.versioning import VersioningRoutes
from dynafs.http.native.history.versions import VersionRoutes
from dynafs.http.native.lifecycle import RuleWaitRoutes
from dynafs.http.native.links.managing import LinkRoutes, LinksQuery
from dynafs.http.native.notifications import NotificationRoutes
from dynafs.http.native.openapi import DocumentRoutes
from dynafs.http.native.operating.accounts import AccountRoutes
from dynafs.http.native.operating.audit import AuditQuery, AuditRoutes
from dynafs.http.native.operating.clocks import ClockRoutes
from dynafs.http.native.operating.encryption import EncryptionRoutes
from dynafs.http.native.operating.events import EventRoutes
from dynafs.http.native.operating.healing import HealingRoutes
from dynafs.http.native.operating.inspection import InspectionRoutes
from dynafs.http.native.operating.introspection import IntrospectionRoutes, LogsQuery, NodesQuery
from dynafs.http.native.operating.jobs import JobRoutes, job_name
from dynafs.http.native.operating.joining import JoinRoutes
from dynafs.http.native.operating.keys import KeyRoutes, key_id
from dynafs.http.native.operating.lockouts import guarded
from dynafs.http.native.operating.machines import MachineRoutes
from dynafs.http.native.operating.nodes import NodeRoutes, node_name
from dynafs.http.native.operating.oidc import LoginRoutes, ProviderRoutes, provider_name
from dynafs.http.native.operating.owners import OwnerRoutes
from dynafs.http.native.operating.policies import CheckRoutes, PolicyRoutes
from dynafs.http.native.operating.public import PublicRoutes
from dynafs.http.native.operating.reclaim import ReclaimQuery, ReclaimRoutes
from dynafs.http.native.operating.recovery import RecoveryRoutes
from dynafs.http.native.operating.ring import RingRoutes
from dynafs.http.native.operating.sessions import SessionRoutes
from dynafs.http.native.operating.spec import SpecRoutes
from dynafs.http.native.operating.status import StatusRoutes
from dynafs.http.native.operating.targets import TargetRoutes, target_name
from dynafs.http.native.operating.teams import TeamRoutes, group_name, policy_name
from dynafs.http.native.operating.trace import TraceRoutes
from dynafs.http.native.operating.trust import TrustRoutes
from dynafs.http.native.operating.who import WhoQuery, WhoRoutes
from dynafs.http.native.outcomes import OutcomeRoutes, sent_key
from dynafs.http.native.search import SearchRoutes
from dynafs.http.native.tags import TagRoutes
from dynafs.http.native.uploads import UploadRoutes, part_name, upload_id
from dynafs.http.native.website import WebsiteRoutes
from dynafs.http.responses import EVENT_STREAM
from dynafs.http.routing.parameters import file_name, limits_of
from dynafs.http.routing.route import FORM, OCTETS, AnyRoute, JsonBody, Resource, Route

_FILE = "/v1/files/{bucket}/{path}"
_BUCKET = "/v1/files/{bucket}"
_CHUNK = "/v1/chunks/{id}"
#: Bytes of JSON bodies with grants, rules or metadata.
LARGE = 256 << 10
_NOT_MODIFIED = {304: ("not modified", None), 412: ("a condition does not hold", None)}
_RANGES = {206: ("ranges", OCTETS), 416: ("no byte of the ranges exists", None)}
_GRANT = '{"bucket": "photos", "rights": ["read"]}'
_SIBLINGS = {300: ("several concurrent versions", Siblings)}
_CONDITIONAL = {
    409: ("other writes hide whether this one took effect, or its first attempt is under way", None),
    412: ("the condition does not hold, and nothing was written", None),
}
_MISMATCH = {422: ("the body does not have the announced digest, or another request had the same key", None)}
_RULES_CHANGED = {412: ("the rules have changed, and nothing was written", None)}
_CHANGED = {412: ("it has changed, and nothing was written", None)}
_MARKER = {405: ("the version is a delete marker", None)}
_LOCKED = {403: ("the version is locked, or the key lacks a permission", None)}
_BUCKET_STATE = {409: ("the bucket does not allow it, or a node is away", None)}
_REUSED = {422: ("another request had the same key", None)}

FILES = Resource(FileRoutes, (
    Route("PUT", _FILE, Action.PUT_FILE, FileRoutes.put, "Store an object", StoredFile, 201, file_name,
          queries.QuorumQuery, takes=OCTETS, headers=(*STORED, *DIGESTS, *WRITE_CONDITIONS, *REPEATABLE),
          others={**_CONDITIONAL, **_MISMATCH}),
    Route("GET", _FILE, Action.GET_FILE, FileRoutes.get, "Read an object", OCTETS, 200, file_name, queries.ReadQuery,
          headers=(*CONDITIONS, *RANGE), others={**_RANGES, **_SIBLINGS, **_NOT_MODIFIED, **_MARKER},
          version_action=Action.GET_VERSION),
    Route("HEAD", _FILE, Action.GET_FILE, FileRoutes.get, "Describe an object", None, 200, file_name, queries.ReadQuery,
          headers=CONDITIONS, others={300: ("several concurrent versions", None), **_NOT_MODIFIED, **_MARKER},
          version_action=Action.GET_VERSION),
    Route("DELETE", _FILE, Action.DELETE_FILE, FileRoutes.delete, "Delete an object or a version", None, 204, file_name,
          queries.DeleteQuery, headers=(*WRITE_CONDITIONS, *REPEATABLE), others={**_CONDITIONAL, **_REUSED, **_LOCKED},
          version_action=Action.DELETE_VERSION),
))  # fmt: skip

DELETES = Resource(DeleteRoutes, (
    Route("POST", "/v1/deletes/{bucket}", Action.DELETE_FILE, DeleteRoutes.delete_many,
          "Delete many objects or versions, each with an outcome of its own", DeleteResults, 200, bucket_name,
          queries.QuorumQuery, version_action=Action.DELETE_VERSION,
          takes=JsonBody(FilesToDelete, '{"files": [{"path": "a.txt"}, {"path": "logs/b.txt"}]}',
                         size_bytes_max=DELETES_SIZE_BYTES_MAX)),
))  # fmt: skip

_SEARCH = JsonBody(Search, '{"name": "*.pdf", "larger_bytes": 1000000}', is_required=False, size_bytes_max=LARGE)
SEARCHES = Resource(SearchRoutes, (
    Route("POST", "/v1/find", Action.LIST_BUCKETS, SearchRoutes.find, "Search all buckets for objects", FoundPage,
          takes=_SEARCH, is_inquiry=True),
    Route("POST", "/v1/find/{bucket}", Action.LIST_FILES, SearchRoutes.find, "Search a bucket for objects", FoundPage,
          200, bucket_name, takes=_SEARCH, others=_BUCKET_STATE, version_action=Action.LIST_VERSIONS, is_inquiry=True),
))  # fmt: skip

FORMS = Resource(FormRoutes, tuple(
    Route("POST", path, Action.PUT_FILE, FormRoutes.post, "Store the files of a form", StoredFiles, 201, folder,
          queries.QuorumQuery, takes=FORM, headers=REPEATABLE, others=_MISMATCH)
    for path in (_BUCKET, _FILE)
))  # fmt: skip

BUCKETS = Resource(BucketRoutes, (
    Route("GET", "/v1/files", Action.LIST_BUCKETS, BucketRoutes.list_buckets, "List the names of all buckets",
          BucketPage, query=queries.ListingQuery),
    Route("GET", _BUCKET, Action.LIST_FILES, BucketRoutes.list_files, "List objects", FilePage, 200, bucket_name,
          queries.FilesQuery, headers=LOSSES, version_action=Action.LIST_VERSIONS),
    Route("PUT", "/v1/buckets/{bucket}", Action.CREATE_BUCKET, BucketRoutes.make,
          "Make a bucket with its own consistency settings", Bucket, 201, bucket_name, headers=NEW_BUCKET_CONDITION,
          takes=JsonBody(NewBucketBody, '{"r": 2, "w": 2}', is_required=False)),
    Route("DELETE", "/v1/buckets/{bucket}", Action.DELETE_BUCKET, BucketRoutes.delete, "Delete an empty bucket", None,
          204, bucket_name, others={409: ("the bucket has objects, or a node is away", None)}),
    Route("PUT", "/v1/buckets/{bucket}/quota", Action.OPERATE, BucketRoutes.limit, "Limit what a bucket may hold",
          Bucket, 200, bucket_name, queries.QuotaQuery, headers=QUOTA_CONDITION,
          others={412: ("the quota has changed, and nothing was written", None)},
          takes=JsonBody(Quota, '{"files_max": 100000, "size_bytes_max": 10737418240}')),
    Route("PUT", "/v1/buckets/{bucket}/quorum", Action.OPERATE, BucketRoutes.set_quorum, "Change a bucket's R and W",
          Bucket, 200, bucket_name, takes=JsonBody(QuorumChange, '{"w": 2}'),
          others={409: ("the quorums would not overlap, or a member is away", None)}),
    Route("PUT", "/v1/buckets/{bucket}/lifecycle", Action.PUT_LIFECYCLE, BucketRoutes.set_lifecycle,
          "Replace the rules that delete a bucket's objects", Bucket, 200, bucket_name,
          takes=JsonBody(Lifecycle, '{"rules": [{"id": "logs", "prefix": "logs/", "expire_days": 30}]}',
                         size_bytes_max=LARGE), headers=RULES_CONDITION, others=_RULES_CHANGED),
    Route("GET", "/v1/buckets/{bucket}/lifecycle", Action.GET_LIFECYCLE, BucketRoutes.show_lifecycle,
          "Show a bucket's lifecycle rules", Lifecycle, 200, bucket_name),
    Route("PUT", "/v1/buckets/{bucket}/cors", Action.PUT_CORS, BucketRoutes.set_cors, "Replace a bucket's CORS rules",
          Cors, 200, bucket_name, headers=RULES_CONDITION, others=_RULES_CHANGED,
          takes=JsonBody(Cors, '{"rules": [{"origins": ["*"], "methods": ["GET"]}]}', size_bytes_max=LARGE)),
    Route("GET", "/v1/buckets/{bucket}/cors", Action.GET_CORS, BucketRoutes.show_cors, "Show a bucket's CORS rules",
          Cors, 200, bucket_name),
    Route("GET", "/v1/buckets", Action.LIST_BUCKETS, BucketRoutes.show_all,
          "Show all buckets, with their consistency settings and sizes", Buckets, query=queries.BucketsQuery),
    Route("GET", "/v1/buckets/{bucket}", Action.READ_BUCKET, BucketRoutes.show,
          "Show a bucket's consistency settings and size", Bucket, 200, bucket_name),
))  # fmt: skip

RULE_WAITS = Resource(RuleWaitRoutes, (
    Route("POST", "/v1/buckets/{bucket}/lifecycle/preview", Action.PUT_LIFECYCLE, RuleWaitRoutes.preview,
          "Count what lifecycle rules would delete", RulePreview, 200, bucket_name, is_inquiry=True,
          takes=JsonBody(RuleProposal, '{"rules": [{"id": "logs", "expire_days": 30}]}', size_bytes_max=LARGE)),
    Route("GET", "/v1/buckets/{bucket}/lifecycle/wait", Action.GET_LIFECYCLE, RuleWaitRoutes.show,
          "Show which lifecycle rules wait", RuleWait, 200, bucket_name),
    Route("POST", "/v1/buckets/{bucket}/lifecycle/start", Action.PUT_LIFECYCLE, RuleWaitRoutes.end,
          "End the wait of these lifecycle rules", RuleWait, 200, bucket_name,
          takes=JsonBody(Lifecycle, '{"rules": [{"id": "logs", "expire_days": 30}]}', size_bytes_max=LARGE)),
))  # fmt: skip

VERSIONING = Resource(VersioningRoutes, (
    Route("GET", "/v1/buckets/{bucket}/versioning", Action.GET_VERSIONING, VersioningRoutes.show,
          "Show a bucket's versioning and Object Lock", BucketVersioning, 200, bucket_name),
    Route("PUT", "/v1/buckets/{bucket}/versioning", Action.PUT_VERSIONING, VersioningRoutes.change,
          "Enable or suspend versioning", BucketVersioning, 200, bucket_name,
          headers=RULES_CONDITION, others={**_BUCKET_STATE, **_CHANGED},
          takes=JsonBody(VersioningChange, '{"status": "enabled", "keep_days": 30}')),
    Route("PUT", "/v1/buckets/{bucket}/object-lock", Action.PUT_OBJECT_LOCK, VersioningRoutes.set_object_lock,
          "Turn Object Lock on and set the default retention", BucketVersioning, 200, bucket_name,
          headers=RULES_CONDITION, others={**_BUCKET_STATE, **_CHANGED},
          takes=JsonBody(ObjectLockChange, '{"default_retention": {"mode": "governance", "days": 30}}')),
))  # fmt: skip

VERSIONS = Resource(VersionRoutes, (
    Route("GET", "/v1/versions/{bucket}", Action.LIST_VERSIONS, VersionRoutes.of_bucket,
          "List versions and delete markers", VersionPage, 200, bucket_name, queries.VersionsQuery),
    Route("GET", "/v1/versions/{bucket}/{path}", Action.LIST_VERSIONS, VersionRoutes.of_file,
          "List the versions of one object", VersionPage, 200, file_name, queries.HistoryQuery),
))  # fmt: skip

RESTORES = Resource(RestoreRoutes, (
    Route("POST", "/v1/restores/{bucket}", Action.LIST_VERSIONS, RestoreRoutes.restore,
          "Restore one page of objects to an earlier time", RestoreProgress, 200, bucket_name,
          takes=JsonBody(RestoreRequest, '{"at": "2h", "path": "reports/", "dry_run": true}', size_bytes_max=LARGE)),
))  # fmt: skip

_TRASH = "/v1/buckets/{bucket}/trash"
TRASH = Resource(TrashRoutes, (
    Route("GET", "/v1/trash", Action.LIST_BUCKETS, TrashRoutes.show_all, "Show the trashes of all buckets",
          BucketTrashes, query=queries.BucketsQuery),
    Route("GET", _TRASH, Action.USE_TRASH, TrashRoutes.show, "Show a bucket's trash", BucketTrash, 200, bucket_name,
          queries.TrashQuery, admits_operators=True),
    Route("PUT", _TRASH, Action.USE_TRASH, TrashRoutes.change, "Set how long a trash keeps versions", BucketTrash, 200,
          bucket_name, queries.TrashQuery, takes=JsonBody(TrashChange, '{"keep_s": 604800}'), admits_operators=True,
          others={409: ("it would be shorter, the upgrade is unfinished, or the time is in doubt", None)}),
    Route("POST", f"{_TRASH}/empty", Action.OPERATE, TrashRoutes.empty, "Erase a trash or one path in it permanently",
          EmptiedTrash, 200, bucket_name, queries.TrashQuery,
          takes=JsonBody(TrashEmptying, '{"path": "reports/", "dry_run": true}', size_bytes_max=LARGE),
          others={409: ("too many paths were emptied, the upgrade is unfinished, or the time is in doubt", None)}),
))  # fmt: skip

DELETED_BUCKETS = Resource(DeletedBucketRoutes, (
    Route("GET", "/v1/deleted-buckets", Action.OPERATE, DeletedBucketRoutes.show_all,
          "List the deleted buckets that can be restored", DeletedBuckets, query=queries.DeletedBucketsQuery),
))  # fmt: skip

LOCKS = Resource(LockRoutes, (
    Route("PUT", "/v1/retention/{bucket}/{path}", Action.PUT_RETENTION, LockRoutes.set_retention,
          "Set a version's retention", None, 204, file_name, queries.RetentionQuery, others={**_LOCKED, **_MARKER},
          takes=JsonBody(RetentionChange, '{"retention": {"mode": "governance", "until_unix_ms": 1893456000000}}')),
    Route("PUT", "/v1/legal-holds/{bucket}/{path}", Action.PUT_LEGAL_HOLD, LockRoutes.set_legal_hold,
          "Place or lift a version's legal hold", None, 204, file_name, queries.LegalHoldQuery, others=_MARKER,
          takes=JsonBody(LegalHoldChange, '{"legal_hold": true}')),
))  # fmt: skip

_FILE_TAGS = "/v1/tags/{bucket}/{path}"
_BUCKET_TAGS = "/v1/buckets/{bucket}/tags"
_TAGS = JsonBody(Tags, '{"tags": {"project": "lake"}}', size_bytes_max=LARGE)
_BUSY = {409: ("other writes hide whether this one took effect", None), **_CHANGED}
TAGS = Resource(TagRoutes, (
    Route("GET", _FILE_TAGS, Action.GET_FILE_TAGS, TagRoutes.show, "Show an object's tags", FileTags, 200, file_name,
          queries.TagsQuery, others=_MARKER, version_action=Action.GET_VERSION_TAGS),
    Route("PUT", _FILE_TAGS, Action.PUT_FILE_TAGS, TagRoutes.replace, "Replace an object's tags", None, 204, file_name,
          queries.TagsQuery, takes=_TAGS, others={**_MARKER, **_BUSY}, version_action=Action.PUT_VERSION_TAGS,
          headers=RULES_CONDITION),
    Route("DELETE", _FILE_TAGS, Action.DELETE_FILE_TAGS, TagRoutes.remove, "Remove an object's tags", None, 204,
          file_name, queries.TagsQuery, others={**_MARKER, **_BUSY}, version_action=Action.DELETE_VERSION_TAGS,
          headers=RULES_CONDITION),
    Route("GET", _BUCKET_TAGS, Action.GET_BUCKET_TAGS, TagRoutes.show_of_bucket, "Show a bucket's tags", Tags, 200,
          bucket_name),
    Route("PUT", _BUCKET_TAGS, Action.PUT_BUCKET_TAGS, TagRoutes.replace_of_bucket, "Replace a bucket's tags", None,
          204, bucket_name, takes=_TAGS, headers=RULES_CONDITION,
          others={412: ("the tags have changed, and nothing was written", None)}),
))  # fmt: skip

ARCHIVES = Resource(ArchiveRoutes, (
    Route("GET", "/v1/archives/{bucket}", Action.GET_FILE_METADATA, ArchiveRoutes.get,
          "Read several objects as a zip archive", "application/zip", 200, bucket_name, queries.ArchiveQuery,
          version_action=Action.GET_VERSION),
))  # fmt: skip

INSPECTION = Resource(InspectionRoutes, (
    Route("GET", "/v1/metadata/{bucket}/{path}", Action.GET_FILE_METADATA, InspectionRoutes.metadata,
          "Show an object's version and where its data lies", FileMetadata, 200, file_name, queries.MetadataQuery,
          others=_MARKER, version_action=Action.GET_VERSION),
    Route("GET", "/v1/explain/{bucket}/{path}", Action.INSPECT, InspectionRoutes.explain,
          "Explain which node holds what of an object, and what repair does next", Explanation, 200, file_name,
          queries.ExplainQuery),
    Route("POST", "/v1/imports/compare/{bucket}/{path}", Action.OPERATE, InspectionRoutes.compare,
          "Compare a version with a digest of the one that was imported", ImportComparison, 200, file_name,
          takes=JsonBody(ImportedRange, '{"version_id": "null", "modified_unix_ms": 1, "index": 0, "digest": ""}'),
          is_inquiry=True),
    Route("GET", "/v1/ring/locate/{bucket}/{path}", Action.INSPECT, InspectionRoutes.locate,
          "List the nodes where an object belongs", Places, 200, file_name),
))  # fmt: skip

CHUNKS = Resource(ChunkRoutes, (
    Route("GET", _CHUNK, Action.GET_CHUNK, ChunkRoutes.get, "Read a chunk", OCTETS, 200, chunk_id,
          headers=(*CONDITIONS, *RANGE), others={**_RANGES, **_NOT_MODIFIED}),
    Route("HEAD", _CHUNK, Action.GET_CHUNK, ChunkRoutes.get, "Describe a chunk", None, 200, chunk_id,
          headers=CONDITIONS, others=_NOT_MODIFIED),
))  # fmt: skip

OWNERS = Resource(OwnerRoutes, (
    Route("GET", "/v1/ring/owners", Action.AUTHENTICATED, OwnerRoutes.owners,
          "List the replica nodes of all partitions", RingOwners),
))  # fmt: skip

INTROSPECTION = Resource(IntrospectionRoutes, (
    Route("GET", "/v1/config", Action.OPERATE, IntrospectionRoutes.settings, "Show the settings of nodes",
          SettingsInForce, query=NodesQuery),
    Route("GET", "/v1/logs", Action.OPERATE, IntrospectionRoutes.logs, "Show the recent log events of nodes", Logs,
          query=LogsQuery),
))  # fmt: skip

STATUS = Resource(StatusRoutes, (
    Route("GET", "/v1/status", Action.INSPECT, StatusRoutes.verdict, "Show whether the data is safe", ClusterStatus),
    Route("GET", "/v1/space", Action.INSPECT, StatusRoutes.space, "Show what takes the space of the disks", Space),
    Route("GET", "/v1/ring/status", Action.INSPECT, StatusRoutes.members, "Show every member, and problems",
          RingStatus),
))  # fmt: skip

RING = Resource(RingRoutes, (
    Route("GET", "/v1/ring", Action.INSPECT, RingRoutes.show, "Show the ring's members and shares", Ring),
    Route("GET", "/v1/ring/history", Action.INSPECT, RingRoutes.history, "List the rings so far", RingHistory),
    Route("GET", "/v1/ring/plan", Action.INSPECT, RingRoutes.plan, "Show what the staged changes would take", RingPlan),
    Route("GET", "/v1/ring/transfers", Action.INSPECT, RingRoutes.transfers, "Show how far a change is", RingTransfers),
    Route("POST", "/v1/ring/stage", Action.OPERATE, RingRoutes.stage, "Stage a change", RingPlan,
          takes=JsonBody(cast("type[RingChange]", RingChange), '{"kind": "leave", "node": "n3"}',
                         blanks={"by": "", "weight": None, "zone": None, "address": ""})),
    Route("POST", "/v1/ring/clear", Action.OPERATE, RingRoutes.clear, "Drop all staged changes", RingPlan),
    Route("POST", "/v1/ring/commit", Action.OPERATE, RingRoutes.commit, "Begin to move to a plan's ring", RingTransfers,
          takes=JsonBody(RingCommit, '{"hash": "0123456789abcdef"}')),
    Route("POST", "/v1/ring/cancel", Action.OPERATE, RingRoutes.cancel, "Cancel a change that moves", RingTransfers),
))  # fmt: skip

_BUCKET_ENCRYPTION = "/v1/buckets/{bucket}/encryption"
_SAVED_KEY = '{"fingerprint": "3f9c0a71d2e45b68"}'
_NOT_ALL_READY = {409: ("a member is down, or lacks the master key", None)}
_ENCRYPTION_OFF = {501: ("encryption is off", None)}
_LOST_KEYS = '{"fingerprint": "3f9c0a71d2e45b68", "lost": ["b81d6e02c47a93f5"]}'
_NOT_LOST = {409: ("no master key is lost, or a member is down or lacks the new key", None)}
ENCRYPTION = Resource(EncryptionRoutes, (
    Route("GET", "/v1/encryption", Action.INSPECT, EncryptionRoutes.show, "Show encryption and its master keys",
          EncryptionStatus),
    Route("PUT", "/v1/encryption", Action.OPERATE, EncryptionRoutes.turn_on, "Turn encryption on", EncryptionStatus,
          takes=JsonBody(EncryptionChoice, _SAVED_KEY), others=_NOT_ALL_READY),
    Route("POST", "/v1/encryption/rotate", Action.OPERATE, EncryptionRoutes.rotate, "Rotate the keys", EncryptionStatus,
          takes=JsonBody(SavedKey, _SAVED_KEY), others={**_NOT_ALL_READY, **_ENCRYPTION_OFF}),
    Route("GET", "/v1/encryption/give-up", Action.OPERATE, EncryptionRoutes.plan_give_up,
          "Count the objects that need a lost master key", GiveUpPlan, query=GiveUpQuery, others=_NOT_LOST),
    Route("POST", "/v1/encryption/give-up", Action.OPERATE, EncryptionRoutes.give_up, "Give up a lost master key",
          EncryptionStatus, takes=JsonBody(LostKeys, _LOST_KEYS), others=_NOT_LOST),
    Route("GET", _BUCKET_ENCRYPTION, Action.GET_ENCRYPTION, EncryptionRoutes.show_default,
          "Show whether a bucket encrypts new objects", BucketEncryption, 200, bucket_name),
    Route("PUT", _BUCKET_ENCRYPTION, Action.PUT_ENCRYPTION, EncryptionRoutes.set_default,
          "Choose whether a bucket encrypts new objects", BucketEncryption, 200, bucket_name,
          takes=JsonBody(BucketEncryptionChoice, '{"is_on": true}'), others=_ENCRYPTION_OFF),
))  # fmt: skip

HEALING = Resource(HealingRoutes, (
    Route("GET", "/v1/ring/healing", Action.INSPECT, HealingRoutes.show, "Show the members that are out", Healing),
    Route("PUT", "/v1/ring/healing", Action.OPERATE, HealingRoutes.choose, "Turn self-healing on or off", Healing,
          takes=JsonBody(HealingChoice, '{"is_on": true}')),
    Route("POST", "/v1/ring/out", Action.OPERATE, HealingRoutes.put_out, "Stop waiting for a member", Healing,
          takes=JsonBody(OutNode, '{"node": "n3"}')),
))  # fmt: skip

CLOCKS = Resource(ClockRoutes, (
    Route("POST", "/v1/cluster/confirm-date", Action.OPERATE, ClockRoutes.confirm, "Believe clocks that went back",
          DateConfirmation, takes=JsonBody(TodaysDate, '{"date": "2026-12-24"}')),
))  # fmt: skip

RECLAIM = Resource(ReclaimRoutes, (
    Route("POST", "/v1/space/reclaim", Action.OPERATE, ReclaimRoutes.start, "Free deleted data now", Reclaim, 202,
          query=ReclaimQuery, others={409: ("the trash cannot be emptied, since the time is in doubt", None)}),
    Route("GET", "/v1/space/reclaim", Action.INSPECT, ReclaimRoutes.show, "Show the latest reclaim", Reclaim),
    Route("GET", "/v1/space/orphans", Action.OPERATE, ReclaimRoutes.orphans,
          "Show data that no object lists and nobody deleted", Orphans),
    Route("POST", "/v1/space/orphans/free", Action.OPERATE, ReclaimRoutes.free_orphans,
          "Delete the orphans of a preview permanently", Reclaim, 202,
          takes=JsonBody(OrphanRemoval, '{"preview": "5d1c7e0b94a3f268"}'),
          others={409: ("the preview is outdated, or a member is down", None)}),
))  # fmt: skip

TRUST = Resource(TrustRoutes, (
    Route("POST", "/v1/ring/expel", Action.OPERATE, TrustRoutes.expel, "Refuse a node that has the secret", RingKeys,
          takes=JsonBody(ExpelledNode, '{"node": "n3"}')),
    Route("POST", "/v1/ring/trust", Action.OPERATE, TrustRoutes.trust, "Accept a node's new key", RingKeys,
          takes=JsonBody(TrustedNode, '{"node": "n3", "fingerprint": "0123456789abcdef0123456789abcdef"}')),
))  # fmt: skip

MACHINES = Resource(MachineRoutes, (
    Route("POST", "/v1/machines/{machine}/drain", Action.OPERATE, MachineRoutes.drain, "Take a machine out of service",
          MachineAction, 202, node_name, queries.DrainQuery),
    Route("POST", "/v1/machines/{machine}/resume", Action.OPERATE, MachineRoutes.resume,
          "Put a machine back into service", MachineAction, 202, node_name),
    Route("POST", "/v1/machines/{machine}/restart", Action.OPERATE, MachineRoutes.restart,
          "Restart all nodes of a machine", MachineAction, 202, node_name, queries.RestartQuery),
    Route("GET", "/v1/machines/{machine}/restart-check", Action.OPERATE, MachineRoutes.check,
          "Check that a machine would come back from a restart", RestartCheck, 200, node_name),
))  # fmt: skip

JOINING = Resource(JoinRoutes, (
    Route("POST", "/v1/join-tokens", Action.ISSUE_JOIN_TOKEN, JoinRoutes.issue, "Issue a join token",
          IssuedJoinToken, 201, takes=JsonBody(NewJoinToken, '{"lasts_s": 3600}', is_required=False)),
))  # fmt: skip

RECOVERY = Resource(RecoveryRoutes, (
    Route("POST", "/v1/ring/recovery-plan", Action.OPERATE, RecoveryRoutes.plan, "Show what a recovery may lose",
          RecoveryPlan, takes=JsonBody(RecoveryNodes, '{"nodes": {"n4": "", "n5": ""}}'), is_inquiry=True),
    Route("POST", "/v1/ring/recover", Action.OPERATE, RecoveryRoutes.commit, "Build a new ring from the survivors",
          RecoveryPlan, takes=JsonBody(RecoveryCommit, '{"hash": "0123456789abcdef", "nodes": {"n4": "", "n5": ""}}')),
    Route("POST", "/v1/ring/choose", Action.OPERATE, RecoveryRoutes.choose, "End a split of the ring with one side",
          ChosenRing, takes=JsonBody(RingChoice, '{"node": "n1"}')),
))  # fmt: skip

NODES = Resource(NodeRoutes, (
    Route("GET", "/healthz", Action.OPEN, NodeRoutes.alive, "Check that the node is alive", Health),
    Route("GET", "/readyz", Action.OPEN, NodeRoutes.ready, "Check that the node can serve a quorum", Readiness,
          others={503: ("not ready", Readiness)}),
    Route("GET", "/metrics", Action.INSPECT, NodeRoutes.metrics, "Read metrics for Prometheus", "text/plain"),
    Route("GET", "/v1/activity", Action.INSPECT, NodeRoutes.activity, "Show every node's requests of the last hour",
          Activity),
    Route("GET", "/v1/audit", Action.OPERATE, NodeRoutes.audit, "Show the latest changes and refusals at all nodes",
          AuditEntries),
    Route("GET", "/v1/cluster", Action.INSPECT, NodeRoutes.cluster, "Show which nodes are up", ClusterView),
    Route("POST", "/v1/nodes/{node}/drain", Action.OPERATE, NodeRoutes.drain, "Take a node out of service", NodeAction,
          202, node_name, queries.DrainQuery),
    Route("POST", "/v1/nodes/{node}/resume", Action.OPERATE, NodeRoutes.resume, "Put a node back into service",
          NodeAction, 202, node_name),
    Route("POST", "/v1/nodes/{node}/restart", Action.OPERATE, NodeRoutes.restart, "Restart a node", NodeAction, 202,
          node_name, queries.RestartQuery),
    Route("GET", "/v1/nodes/{node}/restart-check", Action.OPERATE, NodeRoutes.check,
          "Check that a node would come back from a restart", RestartCheck, 200, node_name),
    Route("POST", "/v1/ring/throttle", Action.OPERATE, NodeRoutes.throttle, "Limit the rate of transfers on all nodes",
          Throttle, query=queries.RateQuery),
))  # fmt: skip

JOBS = Resource(JobRoutes, (
    Route("GET", "/v1/jobs", Action.INSPECT, JobRoutes.show, "List a node's background jobs", Jobs,
          query=queries.JobQuery),
    Route("POST", "/v1/jobs/{name}/start", Action.OPERATE, JobRoutes.start, "Start a job", JobStatus, 202, job_name,
          queries.JobQuery),
    Route("POST", "/v1/jobs/{name}/pause", Action.OPERATE, JobRoutes.pause, "Pause a job", JobStatus, 202, job_name,
          queries.JobQuery),
    Route("POST", "/v1/jobs/{name}/resume", Action.OPERATE, JobRoutes.resume, "Resume a job", JobStatus, 202, job_name,
          queries.JobQuery),
    Route("POST", "/v1/jobs/{name}/limit", Action.OPERATE, JobRoutes.limit, "Limit a job's rate", JobStatus, 202,
          job_name, queries.JobRateQuery),
    Route("POST", "/v1/jobs/census/start", Action.OPERATE, JobRoutes.start_census, "Start a census", JobStatus, 202,
          query=queries.CensusQuery),
    Route("GET", "/v1/census", Action.INSPECT, JobRoutes.census, "Show the counts of the latest census", Census),
    Route("GET", "/v1/nodes/{node}/census", Action.INSPECT, JobRoutes.census_of, "Show the latest census of a node",
          Census, 200, node_name),
    Route("GET", "/v1/lost", Action.OPERATE, JobRoutes.lost, "List objects whose contents no node has intact",
          LostObjects, query=queries.LostQuery),
    Route("POST", "/v1/lost/accept", Action.OPERATE, JobRoutes.accept_lost, "Accept the loss of objects",
          LostObjects, query=queries.LostQuery),
    Route("GET", "/v1/hints", Action.INSPECT, JobRoutes.hints, "List the hints that nodes store for others", Hints),
))  # fmt: skip

EVENTS = Resource(EventRoutes, (
    Route("GET", "/v1/events", Action.AUTHENTICATED, EventRoutes.stream, "Wait for changes, as server-sent events",
          EVENT_STREAM, query=queries.EventsQuery),
))  # fmt: skip

TRACE = Resource(TraceRoutes, (
    Route("GET", "/v1/trace", Action.OPERATE, TraceRoutes.follow, "Follow the requests of all nodes", EVENT_STREAM,
          query=TraceQuery),
))  # fmt: skip

NOTIFICATIONS = Resource(NotificationRoutes, (
    Route("GET", "/v1/watch/{bucket}", Action.LISTEN, NotificationRoutes.watch,
          "Follow the writes and deletes in a bucket", EVENT_STREAM, 200, bucket_name, queries.WatchQuery),
    Route("GET", "/v1/buckets/{bucket}/notifications", Action.GET_NOTIFICATIONS, NotificationRoutes.show,
          "Show a bucket's notification rules", Notifications, 200, bucket_name),
    Route("PUT", "/v1/buckets/{bucket}/notifications", Action.PUT_NOTIFICATIONS, NotificationRoutes.replace,
          "Replace a bucket's notification rules", Notifications, 200, bucket_name, headers=RULES_CONDITION,
          takes=JsonBody(Notifications, '{"rules": [{"target": "app", "suffix": ".jpg"}]}', size_bytes_max=LARGE),
          others=_RULES_CHANGED),
))  # fmt: skip

_TARGET = "/v1/targets/{target}"
TARGETS = Resource(TargetRoutes, (
    Route("GET", "/v1/targets", Action.OPERATE, TargetRoutes.list_all, "List targets of events", TargetList),
    Route("PUT", _TARGET, Action.OPERATE, TargetRoutes.put, "Create or change a target", TargetStatus, 200, target_name,
          headers=NAMED_CONDITIONS, others=_CHANGED,
          takes=JsonBody(NewTarget, '{"url": "https://app.example.com/events"}', size_bytes_max=LARGE)),
    Route("DELETE", _TARGET, Action.OPERATE, TargetRoutes.remove, "Remove a target", None, 204, target_name,
          queries.TargetRemovalQuery),
    Route("POST", f"{_TARGET}/test", Action.OPERATE, TargetRoutes.test, "Send a test event to a target", TargetTest,
          200, target_name),
))  # fmt: skip

_KEY = "/v1/keys/{key}"
KEYS = Resource(KeyRoutes, (
    Route("GET", "/v1/keys", Action.OPERATE, KeyRoutes.list_all, "List access keys", Keys),
    Route("POST", "/v1/keys", Action.MANAGE_KEYS, KeyRoutes.make, "Make or import an access key", MadeKey, 201,
          takes=JsonBody(NewKey, '{"name": "backup", "grants": {"photos": ["read"]}}', size_bytes_max=LARGE)),
    Route("POST", f"{_KEY}/reissue", Action.MANAGE_KEYS, KeyRoutes.reissue, "Give an unreadable key a secret again",
          MadeKey, 200, key_id, takes=JsonBody(KeySecret, "{}")),
    Route("POST", f"{_KEY}/secret", Action.MANAGE_KEYS, KeyRoutes.set_secret, "Replace the secret of an access key",
          MadeKey, 200, key_id, takes=JsonBody(KeySecret, "{}")),
    Route("GET", _KEY, Action.OPERATE, KeyRoutes.show, "Show an access key", Key, 200, key_id),
    Route("DELETE", _KEY, Action.OPERATE, KeyRoutes.revoke, "Revoke an access key", None, 204, key_id),
    Route("DELETE", f"{_KEY}/sessions", Action.OPERATE, KeyRoutes.end_sessions, "End a key's temporary credentials",
          None, 204, key_id),
    Route("POST", f"{_KEY}/allow", Action.MANAGE_KEYS, KeyRoutes.allow, "Add permissions to a key", Key, 200, key_id,
          takes=JsonBody(KeyGrantBody, _GRANT)),
    Route("POST", f"{_KEY}/deny", Action.OPERATE, KeyRoutes.deny, "Take permissions from a key", Key, 200, key_id,
          takes=JsonBody(KeyGrantBody, _GRANT)),
    Route("POST", f"{_KEY}/expire", Action.MANAGE_KEYS, KeyRoutes.expire, "Set when an access key ends", Key, 200,
          key_id, headers=RULES_CONDITION, others=_CHANGED,
          takes=JsonBody(KeyExpiry, '{"expires_unix_ms": 1798761600000}')),
    Route("POST", f"{_KEY}/disable", Action.OPERATE, KeyRoutes.disable, "Disable an access key", Key, 200, key_id),
    Route("POST", f"{_KEY}/enable", Action.MANAGE_KEYS, KeyRoutes.enable, "Enable an access key", Key, 200, key_id),
    Route("PUT", f"{_KEY}/self-service", Action.MANAGE_KEYS, KeyRoutes.allow_self_service,
          "Let a key manage its own secret and service accounts", Key, 200, key_id),
    Route("DELETE", f"{_KEY}/self-service", Action.OPERATE, KeyRoutes.deny_self_service,
          "Take self-service from a key", Key, 200, key_id),
))  # fmt: skip

_BUCKET_POLICY = "/v1/buckets/{bucket}/policy"
_KEY_POLICY = f"{_KEY}/policy"
_STATEMENT = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/press/*"}
_OF_KEY, _OF_BUCKET = (
    json.dumps({"policy": json.dumps({"Statement": [one]})}) for one in (_STATEMENT, _STATEMENT | {"Principal": "*"})
)
_POLICY_REFUSED = {409: ("a node is down", None), **_RULES_CHANGED}
POLICIES = Resource(PolicyRoutes, (
    Route("GET", _BUCKET_POLICY, Action.GET_POLICY, PolicyRoutes.show_of_bucket, "Show a bucket's access policy",
          PolicyText, 200, bucket_name),
    Route("PUT", _BUCKET_POLICY, Action.PUT_POLICY, PolicyRoutes.set_of_bucket, "Replace a bucket's access policy",
          PolicyText, 200, bucket_name, takes=JsonBody(PolicyText, _OF_BUCKET, size_bytes_max=LARGE),
          headers=RULES_CONDITION, others=_POLICY_REFUSED),
    Route("DELETE", _BUCKET_POLICY, Action.DELETE_POLICY, PolicyRoutes.remove_of_bucket,
          "Remove a bucket's access policy", None, 204, bucket_name, headers=RULES_CONDITION, others=_RULES_CHANGED),
    Route("GET", _KEY_POLICY, Action.OPERATE, PolicyRoutes.show_of_key, "Show a key's policy", PolicyText, 200, key_id),
    Route("PUT", _KEY_POLICY, Action.MANAGE_KEYS, PolicyRoutes.set_of_key, "Replace a key's policy", PolicyText, 200,
          key_id, takes=JsonBody(PolicyText, _OF_KEY, size_bytes_max=LARGE), headers=RULES_CONDITION,
          others=_POLICY_REFUSED),
    Route("DELETE", _KEY_POLICY, Action.MANAGE_KEYS, PolicyRoutes.remove_of_key, "Remove a key's policy", None, 204,
          key_id,
          headers=RULES_CONDITION, others=_RULES_CHANGED),
    Route("POST", "/v1/policies/validate", Action.AUTHENTICATED, PolicyRoutes.validate,
          "Validate a policy without storing it", PolicyProblems,
          takes=JsonBody(PolicyDraft, _OF_KEY, size_bytes_max=LARGE), is_inquiry=True),
))  # fmt: skip

_GROUP = "/v1/groups/{group}"
_NAMED_POLICY = "/v1/named-policies/{policy}"
_ATTACHMENTS = JsonBody(AttachmentChange, '{"attach": ["readonly"]}', size_bytes_max=LARGE)
_TEAMS_REFUSED = {409: ("a node is down", None)}
TEAMS = Resource(TeamRoutes, (
    Route("GET", "/v1/groups", Action.OPERATE, TeamRoutes.list_groups, "List groups", Groups),
    Route("GET", _GROUP, Action.OPERATE, TeamRoutes.show_group, "Show a group", Group, 200, group_name),
    Route("PUT", _GROUP, Action.MANAGE_KEYS, TeamRoutes.make_group, "Create a group, unless it exists", None, 204,
          group_name, others=_TEAMS_REFUSED),
    Route("DELETE", _GROUP, Action.MANAGE_KEYS, TeamRoutes.remove_group, "Delete a group", None, 204, group_name),
    Route("POST", f"{_GROUP}/disable", Action.MANAGE_KEYS, TeamRoutes.disable_group, "Disable a group", None, 204,
          group_name),
    Route("POST", f"{_GROUP}/enable", Action.MANAGE_KEYS, TeamRoutes.enable_group, "Enable a group", None, 204,
          group_name),
    Route("POST", f"{_GROUP}/members", Action.MANAGE_KEYS, TeamRoutes.change_members, "Add and remove members", None,
          204, group_name, takes=JsonBody(MemberChange, '{"add": ["alice"]}', size_bytes_max=LARGE),
          others=_TEAMS_REFUSED),
    Route("POST", f"{_GROUP}/policies", Action.MANAGE_KEYS, TeamRoutes.attach_to_group,
          "Attach and detach a group's policies", ChangedAttachments, 200, group_name, takes=_ATTACHMENTS,
          others=_TEAMS_REFUSED),
    Route("POST", f"{_KEY}/policies", Action.MANAGE_KEYS, TeamRoutes.attach_to_key,
          "Attach and detach a key's named policies", ChangedAttachments, 200, key_id, takes=_ATTACHMENTS,
          others=_TEAMS_REFUSED),
    Route("GET", "/v1/named-policies", Action.OPERATE, TeamRoutes.list_policies, "List named policies", NamedPolicies),
    Route("GET", _NAMED_POLICY, Action.OPERATE, TeamRoutes.show_policy, "Show a named policy", NamedPolicy, 200,
          policy_name),
    Route("PUT", _NAMED_POLICY, Action.MANAGE_KEYS, TeamRoutes.put_policy, "Create or replace a named policy", None,
          204, policy_name, takes=JsonBody(NamedPolicyText, _OF_KEY, size_bytes_max=LARGE),
          headers=NAMED_CONDITIONS, others=_POLICY_REFUSED),
    Route("DELETE", _NAMED_POLICY, Action.MANAGE_KEYS, TeamRoutes.remove_policy, "Delete a named policy", None, 204,
          policy_name, others={409: ("the policy is attached", None)}),
))  # fmt: skip

_ACCOUNT = "/v1/accounts/{key}"
ACCOUNTS = Resource(AccountRoutes, (
    Route("GET", "/v1/accounts", Action.AUTHENTICATED, AccountRoutes.list_all, "List the service accounts of a key",
          Accounts, query=queries.AccountsQuery),
    Route("POST", "/v1/accounts", Action.AUTHENTICATED, AccountRoutes.make, "Make a service account", MadeKey, 201,
          takes=JsonBody(NewAccount, '{"name": "ci"}', size_bytes_max=LARGE), others=_TEAMS_REFUSED),
    Route("GET", _ACCOUNT, Action.AUTHENTICATED, AccountRoutes.show, "Show a service account", Key, 200, key_id),
    Route("POST", _ACCOUNT, Action.AUTHENTICATED, AccountRoutes.change, "Change a service account", Key, 200, key_id,
          headers=RULES_CONDITION, others=_CHANGED,
          takes=JsonBody(AccountChange, '{"is_disabled": true}', size_bytes_max=LARGE)),
    Route("POST", f"{_ACCOUNT}/secret", Action.AUTHENTICATED, AccountRoutes.set_secret,
          "Replace the secret of a service account", MadeKey, 200, key_id, takes=JsonBody(KeySecret, "{}")),
    Route("DELETE", _ACCOUNT, Action.AUTHENTICATED, AccountRoutes.revoke, "Revoke a service account", None, 204,
          key_id),
    Route("POST", "/v1/session/secret", Action.AUTHENTICATED, AccountRoutes.set_own_secret,
          "Replace the caller's own secret", MadeKey, takes=JsonBody(KeySecret, "{}")),
))  # fmt: skip

CHECKS = Resource(CheckRoutes, (
    Route("POST", f"{_KEY}/check", Action.OPERATE, CheckRoutes.of_key, "Check whether a key may do something",
          AccessAnswer, 200, key_id, is_inquiry=True,
          takes=JsonBody(AccessQuestion, '{"action": "read", "bucket": "photos"}', size_bytes_max=16 << 10)),
    Route("GET", "/v1/session/access", Action.OPEN, CheckRoutes.of_caller, "Show what the caller may do at a path",
          PathAccess, query=queries.AccessQuery),
))  # fmt: skip

_FILE_ACL = "/v1/acls/{bucket}/{path}"
_ACL_MODE = "/v1/buckets/{bucket}/file-acls"
ACLS = Resource(AclRoutes, (
    Route("GET", _FILE_ACL, Action.GET_FILE_ACL, AclRoutes.show, "Show an object's ACL", FileAcl, 200, file_name,
          queries.AclQuery, others=_MARKER, version_action=Action.GET_VERSION_ACL),
    Route("PUT", _FILE_ACL, Action.PUT_FILE_ACL, AclRoutes.replace, "Replace an object's ACL", FileAcl, 200, file_name,
          queries.AclQuery, takes=JsonBody(AclChange, '{"acl": "private"}'), others={**_MARKER, **_BUSY},
          version_action=Action.PUT_VERSION_ACL),
    Route("GET", _ACL_MODE, Action.GET_BUCKET_ACL, AclRoutes.show_mode,
          "Show whether a bucket follows the ACLs of objects", BucketFileAcls, 200, bucket_name),
    Route("PUT", _ACL_MODE, Action.PUT_BUCKET_ACL, AclRoutes.set_mode, "Turn the ACLs of objects on or off",
          BucketFileAcls, 200, bucket_name, takes=JsonBody(AclModeChange, '{"mode": "on"}'),
          others={409: ("a node is down, or slow writes are under way", None)}),
))  # fmt: skip

_UNREADABLE = {409: ("a policy needs a later release", None)}
PUBLIC = Resource(PublicRoutes, (
    Route("GET", "/v1/public", Action.OPERATE, PublicRoutes.show, "List all that admits requests without a key",
          PublicEntries, others=_UNREADABLE),
    Route("POST", "/v1/public/close", Action.OPERATE, PublicRoutes.close, "End all public access", PublicClosure,
          query=queries.ClosingQuery, others=_UNREADABLE),
    Route("GET", "/v1/buckets/{bucket}/public", Action.GET_POLICY, PublicRoutes.show,
          "List what admits requests without a key to a bucket", PublicEntries, 200, bucket_name, others=_UNREADABLE),
    Route("POST", "/v1/buckets/{bucket}/public/close", Action.PUT_POLICY, PublicRoutes.close,
          "End public access to a bucket", PublicClosure, 200, bucket_name, queries.ClosingQuery, others=_UNREADABLE),
))  # fmt: skip

WHO = Resource(WhoRoutes, (
    Route("GET", "/v1/buckets/{bucket}/who", Action.OPERATE, WhoRoutes.show,
          "List everyone who has access to a bucket, folder or object", Accessors, 200, bucket_name, WhoQuery,
          others=_UNREADABLE),
))  # fmt: skip

LINKS = Resource(LinkRoutes, (
    Route("POST", "/v1/links", Action.AUTHENTICATED, LinkRoutes.create, "Make a link to a folder", Link, 201,
          takes=JsonBody(NewLink, '{"bucket": "photos", "folder": "2026/", "lasts_s": 86400}')),
    Route("GET", "/v1/links", Action.AUTHENTICATED, LinkRoutes.show_all, "List the links that the caller may revoke",
          Links, query=LinksQuery),
    Route("DELETE", "/v1/links/{link}", Action.AUTHENTICATED, LinkRoutes.revoke, "Revoke a link", None, 204, str),
))  # fmt: skip

SPEC = Resource(SpecRoutes, (
    Route("GET", "/v1/spec", Action.OPERATE, SpecRoutes.export, "Export all buckets and keys", Spec),
    Route("POST", "/v1/spec/secrets", Action.EXPORT_SECRETS, SpecRoutes.export_secrets,
          "Export all buckets and keys, with secrets", Spec),
    Route("POST", "/v1/spec", Action.MANAGE_KEYS, SpecRoutes.apply, "Make buckets and keys match a spec", SpecOutcome,
          query=queries.SpecQuery, headers=RULES_CONDITION, others=_CHANGED,
          takes=JsonBody(Spec, '{"buckets": {"photos": {"public": ["get"]}}}', size_bytes_max=SPEC_SIZE_BYTES_MAX)),
))  # fmt: skip

_UPLOAD = "/v1/uploads/{upload}"
UPLOADS = Resource(UploadRoutes, (
    Route("POST", "/v1/uploads", Action.AUTHENTICATED, UploadRoutes.begin, "Begin an upload in parts", Upload, 201,
          takes=JsonBody(NewUpload, '{"bucket": "photos", "path": "film.mp4", "content_type": "video/mp4"}',
                         size_bytes_max=LARGE)),
    Route("GET", _UPLOAD, Action.AUTHENTICATED, UploadRoutes.show, "Show an upload and its parts", Upload, 200,
          upload_id),
    Route("DELETE", _UPLOAD, Action.AUTHENTICATED, UploadRoutes.abort, "Abort an upload", None, 204, upload_id,
          query=queries.AbortQuery),
    Route("GET", "/v1/buckets/{bucket}/uploads", Action.LIST_UPLOADS, UploadRoutes.list_incomplete,
          "List a bucket's incomplete uploads", UploadPage, 200, bucket_name, query=queries.UploadsQuery),
    Route("PUT", f"{_UPLOAD}/parts/{{number}}", Action.AUTHENTICATED, UploadRoutes.put_part,
          "Store a part of an upload", UploadPart, 201, part_name, takes=OCTETS, headers=DIGESTS, others=_MISMATCH),
    Route("POST", f"{_UPLOAD}/complete", Action.AUTHENTICATED, UploadRoutes.complete, "Make the object from its parts",
          StoredFile, 201, upload_id, headers=(*WRITE_CONDITIONS, *REPEATABLE),
          others={**_CONDITIONAL, **_REUSED}),
    Route("POST", "/v1/copies", Action.AUTHENTICATED, UploadRoutes.copy, "Copy or move an object", StoredFile, 201,
          takes=JsonBody(Copy, '{"from_bucket": "a", "from_path": "x", "to_bucket": "b", "to_path": "y"}',
                         size_bytes_max=LARGE),
          headers=(*WRITE_CONDITIONS, *REPEATABLE), others={**_CONDITIONAL, **_REUSED}),
))  # fmt: skip

AUDIT = Resource(AuditRoutes, (
    Route("GET", "/v1/audit/search", Action.OPERATE, AuditRoutes.search, "Search the audit logs of all nodes",
          AuditPage, query=AuditQuery),
))  # fmt: skip

OUTCOMES = Resource(OutcomeRoutes, (
    Route("GET", "/v1/outcomes/{request_key}", Action.AUTHENTICATED, OutcomeRoutes.show, "Show what became of a write",
          Outcome, 200, sent_key),
))  # fmt: skip

SESSIONS = Resource(SessionRoutes, (
    Route("GET", "/v1/session", Action.OPEN, SessionRoutes.show, "Show the key that a request is served as", Session,
          query=queries.SessionQuery),
    Route("POST", "/v1/session", Action.OPEN, SessionRoutes.log_in, "Begin a session of the console", Session, 201,
          takes=JsonBody(Login, '{"id": "token", "secret": "SECRET"}')),
    Route("DELETE", "/v1/session", Action.OPEN, SessionRoutes.log_out, "End a session of the console", None, 204),
    Route("POST", "/v1/signed-urls", Action.AUTHENTICATED, SessionRoutes.sign, "Sign a URL for a client without a key",
          SignedUrl, 201, takes=JsonBody(UrlToSign, '{"bucket": "photos", "path": "lake.jpg", "lasts_s": 3600}')),
))  # fmt: skip

PROVIDERS = Resource(ProviderRoutes, (
    Route("GET", "/v1/providers", Action.OPERATE, ProviderRoutes.list_all, "List OpenID Connect providers", Providers),
    Route("DELETE", "/v1/providers/{provider}", Action.OPERATE, ProviderRoutes.remove, "Remove a provider", None, 204,
          provider_name),
    Route("POST", "/v1/providers/{provider}/revoke", Action.OPERATE, ProviderRoutes.revoke, "End a user's sessions",
          None, 204, provider_name, takes=JsonBody(RevokedUser, '{"user": "alice"}')),
))  # fmt: skip

LOGINS = Resource(LoginRoutes, (
    Route("GET", "/v1/login", Action.OPEN, LoginRoutes.choices, "List the providers of the login page", LoginChoices),
    Route("POST", "/v1/login/{provider}", Action.OPEN, LoginRoutes.begin, "Begin a login through a provider", LoginUrl,
          200, provider_name, is_inquiry=True),
    Route("POST", "/v1/login/{provider}/finish", Action.OPEN, LoginRoutes.finish, "Finish a login through a provider",
          None, 204, provider_name, takes=JsonBody(LoginCode, '{"code": "C", "state": "S"}', size_bytes_max=16 << 10)),
))  # fmt: skip

_WEBSITE = "/v1/buckets/{bucket}/website"
WEBSITE = Resource(WebsiteRoutes, (
    Route("GET", _WEBSITE, Action.GET_WEBSITE, WebsiteRoutes.show, "Show a bucket's website configuration", Website,
          200, bucket_name),
    Route("PUT", _WEBSITE, Action.PUT_WEBSITE, WebsiteRoutes.replace, "Replace a bucket's website configuration",
          Website, 200, bucket_name, headers=RULES_CONDITION, others=_RULES_CHANGED,
          takes=JsonBody(Website, '{"index": "index.html", "error": "404.html"}', size_bytes_max=LARGE)),
    Route("DELETE", _WEBSITE, Action.DELETE_WEBSITE, WebsiteRoutes.remove, "Turn a bucket's website off", None, 204,
          bucket_name, headers=RULES_CONDITION, others=_RULES_CHANGED),
))  # fmt: skip

DOCUMENT = Resource(lambda services: DocumentRoutes(ROUTES, limits_of(services)), (
    Route("GET", "/openapi.json", Action.AUTHENTICATED, DocumentRoutes.get, "Read this document", msgspec.Raw),
))  # fmt: skip

RESOURCES: tuple[Resource[Any], ...] = (
    FILES, DELETES, FORMS, BUCKETS, ARCHIVES, INSPECTION, CHUNKS, OWNERS, STATUS, RING, HEALING, CLOCKS, TRUST,
    RECLAIM, RULE_WAITS, TRASH, DELETED_BUCKETS,
    RECOVERY, NODES, AUDIT, JOBS, ENCRYPTION, INTROSPECTION,
    guarded(TEAMS), guarded(ACCOUNTS), guarded(KEYS), guarded(POLICIES),
    EVENTS, CHECKS, PUBLIC, JOINING, MACHINES, SPEC, UPLOADS, VERSIONING, VERSIONS, RESTORES, LOCKS,
    WHO, LINKS, SEARCHES,
    TAGS, ACLS, WEBSITE, TRACE, NOTIFICATIONS, TARGETS, OUTCOMES, SESSIONS, PROVIDERS, LOGINS, DOCUMENT,
)  # fmt: skip
#: {path: the path that it is another spelling of}
ALIASES = {"/v1/files/": "/v1/files"}
ROUTES: tuple[AnyRoute, ...] = tuple(route for resource in RESOURCES for route in resource.routes)
