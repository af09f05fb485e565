"""The kinds of requests that the gates of a node tell apart."""

from dynafs.wire import messages
from dynafs.wire.messages.chunks import PrefetchChunks
from dynafs.wire.messages.operations import ReportRequest
from dynafs.wire.messages.positions import ReportPosition
from dynafs.wire.messages.ring import AskAbsences, ReportFailedDisk

#: Requests that a rollback cannot make wrong: chunks are verified, and ring states have versions.
UNAFFECTED = (
    ReportPosition
    | ReportRequest
    | messages.OperatorRequest
    | messages.AskStatus
    | messages.AskIntroduction
    | messages.ReadRing
    | messages.LearnRing
    | messages.ReadChunk
    | messages.StoreChunk
    | messages.CountHints
    | AskAbsences
    | ReportFailedDisk
    | PrefetchChunks
)
#: Requests whose reply says that this node holds a durable copy.
CONFIRMING = (
    messages.StoreRecord
    | messages.StoreChunk
    | messages.StatChunks
    | messages.ScanRecords
    | messages.CompareRecords
    | messages.StoreWrites
)
COMMITS = messages.CommitVersion | messages.CommitIf | messages.CommitChange
READS = (
    messages.ReadRecord
    | messages.PrepareRecord
    | messages.ListRecords
    | messages.ListRanges
    | messages.ReadRows
    | messages.ConfirmRecords
)
#: Requests that are combined with an earlier reply of this node into a quorum.
QUORUM = READS | messages.StoreRecord | messages.StoreWrites
