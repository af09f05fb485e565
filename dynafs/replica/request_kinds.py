"""The kinds of requests that the gates of a node tell apart."""

from dynafs.wire.messages.batches import PrepareRecords
from dynafs.wire.messages.chunks import PrefetchChunks, ReadChunk, StatChunks, StoreChunk
from dynafs.wire.messages.listings import ListRanges, ListRecords, ReadRows
from dynafs.wire.messages.operations import OperatorRequest, ReportRequest
from dynafs.wire.messages.positions import ReportPosition
from dynafs.wire.messages.records import (
    CommitChange,
    CommitIf,
    CommitVersion,
    ConfirmRecords,
    CountHints,
    PrepareRecord,
    ReadRecord,
    ReadSummary,
    ScanRecords,
    StoreRecord,
    StoreWrites,
)
from dynafs.wire.messages.ring import AskAbsences, AskIntroduction, AskStatus, LearnRing, ReadRing, ReportFailedDisk
from dynafs.wire.messages.trees import CompareRecords, CompareTrees, ReadLeaves

#: Requests that a rollback cannot make wrong: chunks are verified, and ring states have versions.
UNAFFECTED = (
    ReportPosition
    | ReportRequest
    | OperatorRequest
    | AskStatus
    | AskIntroduction
    | ReadRing
    | LearnRing
    | ReadChunk
    | StoreChunk
    | CountHints
    | AskAbsences
    | ReportFailedDisk
    | PrefetchChunks
)
_VOUCHING = StoreRecord | StoreChunk | StatChunks | ScanRecords | CompareRecords | StoreWrites
COMMITS = CommitVersion | CommitIf | CommitChange
READS = ReadRecord | ReadSummary | PrepareRecord | PrepareRecords | ListRecords | ListRanges | ReadRows | ConfirmRecords
#: Requests that are combined with an earlier reply of this node into a quorum.
QUORUM = READS | StoreRecord | StoreWrites


def vouches_for_durability(request: object) -> bool:
    """Return whether the reply to a request says that this node holds a durable copy."""
    return request.is_durable if isinstance(request, CompareTrees | ReadLeaves) else isinstance(request, _VOUCHING)
