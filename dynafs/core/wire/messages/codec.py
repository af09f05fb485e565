"""The sets of requests and replies, and their encoding."""

import msgspec

from dynafs.core.wire.messages.audit import SearchAudit
from dynafs.core.wire.messages.batches import AcceptWrites, PreparedRecords, PrepareRecords
from dynafs.core.wire.messages.chunks import (
    ChunkPlaces,
    ChunkReply,
    ChunkStates,
    LocateChunks,
    PrefetchChunks,
    ReadChunk,
    StatChunks,
    StoreChunk,
    StoreHint,
)
from dynafs.core.wire.messages.fragments import ListedFragments, ListFragments
from dynafs.core.wire.messages.inspection import InspectionRequest
from dynafs.core.wire.messages.lifecycle import ApplyRules, KnownPauses, SharePauses, StartRules
from dynafs.core.wire.messages.listening import PolledEvents, PolledTraces, PollEvents, PollTraces
from dynafs.core.wire.messages.listings import (
    CountFiles,
    FileCounts,
    ListRanges,
    ListRecords,
    ListReply,
    RangePages,
    ReadRows,
    RowsReply,
)
from dynafs.core.wire.messages.message import Message, Stored
from dynafs.core.wire.messages.operations import (
    CloseBucket,
    CountCopies,
    DrainCommits,
    Drained,
    DropBuckets,
    DropCached,
    OperatorRequest,
    Report,
    ReportRequest,
)
from dynafs.core.wire.messages.positions import KnownPosition, ReportPosition
from dynafs.core.wire.messages.reclaim import (
    AcceptLosses,
    CheckpointState,
    ConfirmTransfers,
    ControlReclaim,
    PinnedUploads,
    RenewCheckpoint,
)
from dynafs.core.wire.messages.records import (
    CeilingReply,
    ClockReply,
    CommitChange,
    CommitIf,
    CommitReply,
    CommitVersion,
    ConfirmRecords,
    CountHints,
    HintCounts,
    MissedDelete,
    NoteMissedDeletes,
    PrepareRecord,
    ProbeCommit,
    PulledRecords,
    PullRecords,
    RaiseCeiling,
    ReadClock,
    ReadMissedDelete,
    ReadRecord,
    ReadSummary,
    ReapRecords,
    RecordReply,
    ReplaceRecord,
    ScannedRecords,
    ScanRecords,
    StoreBeside,
    StoreRecord,
    StoreWrites,
    SummaryReply,
)
from dynafs.core.wire.messages.references import FoundReferences, ReferenceRequest, ScannedManifests, Standing
from dynafs.core.wire.messages.ring import (
    Absences,
    AddStoreKey,
    AskAbsences,
    AskIntroduction,
    AskStatus,
    Introduction,
    NodeStatus,
    Pulled,
    ReadPulled,
    ReportFailedDisk,
    RingReply,
    RingRequest,
    RingVote,
    ShareKeptKeys,
)
from dynafs.core.wire.messages.scans import PlannedScan, PlanScan, ScannedUses, ScanUses
from dynafs.core.wire.messages.search import Nominate, Nominees
from dynafs.core.wire.messages.trash import (
    FollowLedgers,
    LimitTrash,
    NodeTimes,
    ReadTimes,
    ReadTrails,
    SurveyTrash,
    TrailPages,
)
from dynafs.core.wire.messages.trees import AskLoad, CompareRecords, CompareTrees, Differing, LeafRows, Load, ReadLeaves
from dynafs.errors import LocalProtocolError, RemoteProtocolError

#: Requests by which replicas converge and unused data is found.
ComparingRequest = CompareRecords | CompareTrees | ReadLeaves | PullRecords | ScanRecords
HealingRequest = (
    ComparingRequest | ReferenceRequest | ReapRecords | CountHints | AskLoad | ScanUses | PlanScan | ListFragments
)
Request = (
    ReadRecord
    | StoreRecord
    | StoreChunk
    | StoreHint
    | PrefetchChunks
    | ReadChunk
    | StatChunks
    | LocateChunks
    | ListRecords
    | ListRanges
    | ReadRows
    | Nominate
    | ReadTrails
    | FollowLedgers
    | ReadTimes
    | LimitTrash
    | SurveyTrash
    | CountFiles
    | ConfirmRecords
    | StoreWrites
    | ReplaceRecord
    | StoreBeside
    | ReadSummary
    | ProbeCommit
    | CommitVersion
    | PrepareRecord
    | PrepareRecords
    | AcceptWrites
    | ApplyRules
    | StartRules
    | SharePauses
    | SearchAudit
    | CommitIf
    | CommitChange
    | ReadClock
    | NoteMissedDeletes
    | ReadMissedDelete
    | RaiseCeiling
    | HealingRequest
    | RingRequest
    | ReadPulled
    | ReportPosition
    | AskStatus
    | AskIntroduction
    | InspectionRequest
    | OperatorRequest
    | ReportRequest
    | CountCopies
    | PollEvents
    | PollTraces
    | CloseBucket
    | DrainCommits
    | DropBuckets
    | DropCached
    | ConfirmTransfers
    | ControlReclaim
    | RenewCheckpoint
    | AcceptLosses
    | AddStoreKey
    | ShareKeptKeys
    | AskAbsences
    | ReportFailedDisk
)
Reply = (
    RecordReply
    | Stored
    | ChunkReply
    | ChunkStates
    | ChunkPlaces
    | ListReply
    | RangePages
    | RowsReply
    | Nominees
    | TrailPages
    | NodeTimes
    | FileCounts
    | CommitReply
    | SummaryReply
    | PreparedRecords
    | ClockReply
    | MissedDelete
    | CeilingReply
    | KnownPauses
    | PolledEvents
    | PolledTraces
    | PulledRecords
    | Differing
    | LeafRows
    | Load
    | RingVote
    | RingReply
    | Pulled
    | KnownPosition
    | NodeStatus
    | Introduction
    | Standing
    | FoundReferences
    | ScannedManifests
    | ScannedUses
    | PlannedScan
    | ListedFragments
    | HintCounts
    | ScannedRecords
    | Report
    | Drained
    | PinnedUploads
    | CheckpointState
    | Absences
)


_encoder = msgspec.msgpack.Encoder()
_request_decoder: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_reply_decoder: msgspec.msgpack.Decoder[Reply] = msgspec.msgpack.Decoder(Reply)


def encode_message(message: Message) -> bytes:
    """Return the head bytes of a message. Raises LocalProtocolError if a field cannot be encoded."""
    try:
        return _encoder.encode(message)
    except (TypeError, ValueError, OverflowError, RecursionError) as error:
        raise LocalProtocolError(f"{type(message).__name__} cannot be encoded: {error}") from error


def decode_request(head: bytes) -> Request:
    """Return the request. Raises RemoteProtocolError for anything else."""
    return _decode(_request_decoder, head)


def decode_reply(head: bytes) -> Reply:
    """Return the reply. Raises RemoteProtocolError for anything else."""
    return _decode(_reply_decoder, head)


def _decode[M](decoder: msgspec.msgpack.Decoder[M], head: bytes) -> M:
    try:
        return decoder.decode(head)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RemoteProtocolError(f"a message cannot be decoded: {error}") from None
