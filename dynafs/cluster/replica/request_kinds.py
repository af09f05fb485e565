"""Groups of requests between nodes, as unions for `isinstance`.

`disk_gate` and `absence_gate` use them to decide what to hold or reject while a node's records cannot be trusted.
"""

from dynafs.core.wire.messages.batches import PrepareRecords
from dynafs.core.wire.messages.chunks import PrefetchChunks, ReadChunk, StatChunks, StoreChunk
from dynafs.core.wire.messages.listings import ListRanges, ListRecords, ReadRows
from dynafs.core.wire.messages.operations import OperatorRequest, ReportRequest
from dynafs.core.wire.messages.positions import ReportPosition
from dynafs.core.wire.messages.records import (
    CommitChange,
    CommitIf,
    CommitVersion,
    ConfirmRecords,
    CountHints,
    NoteMissedDeletes,
    PrepareRecord,
    ReadMissedDelete,
    ReadRecord,
    ReadSummary,
    ScanRecords,
    StoreRecord,
    StoreWrites,
)
from dynafs.core.wire.messages.ring import (
    AskAbsences,
    AskIntroduction,
    AskStatus,
    LearnRing,
    ReadRing,
    ReportFailedDisk,
)
from dynafs.core.wire.messages.search import Nominate
from dynafs.core.wire.messages.trash import ReadTrails
from dynafs.core.wire.messages.trees import CompareRecords, CompareTrees, ReadLeaves

#: Requests that a rolled-back disk cannot make wrong: chunks are verified, and ring states have versions.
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
    | NoteMissedDeletes
    | ReadMissedDelete
)
#: Requests whose replies the sender takes as proof of a durable replica.
_VOUCHING = StoreRecord | StoreChunk | StatChunks | ScanRecords | CompareRecords | StoreWrites
#: Requests that ask the receiver to coordinate a write.
COMMITS = CommitVersion | CommitIf | CommitChange
_LISTINGS = ListRecords | ListRanges | ReadRows | ReadTrails | Nominate
#: Requests that read records for a quorum, including Paxos prepares and listings.
READS = ReadRecord | ReadSummary | PrepareRecord | PrepareRecords | ConfirmRecords | _LISTINGS
#: Requests whose replies the sender may combine into a quorum with an earlier reply from its own disk.
QUORUM = READS | StoreRecord | StoreWrites


def vouches_for_durability(request: object) -> bool:
    """Return whether the reply would count as proof of a durable replica, which a failed disk must not give."""
    return request.is_durable if isinstance(request, CompareTrees | ReadLeaves) else isinstance(request, _VOUCHING)
