"""Between the cluster's rules and the world: clock, disk and other nodes.

Storage, peers and membership implement these interfaces for real nodes, the simulator for simulated ones.
"""

from dynafs.local.ports.clock import Clock
from dynafs.local.ports.peers import Answer, Membership, Peers, RequestHandler, Storing
from dynafs.local.ports.rows import (
    Body,
    CachedRange,
    Hint,
    ListedRecord,
    LiveChunks,
    QueueEntry,
    RecordPage,
    RecordScan,
    Reference,
    SegmentUsage,
    SiftedRecords,
    StoredChunk,
    Usage,
)
from dynafs.local.ports.store import Chunks, Facts, Hints, Records, References, Segments, Store, Trees

__all__ = [
    "Answer",
    "Body",
    "CachedRange",
    "Chunks",
    "Clock",
    "Facts",
    "Hint",
    "Hints",
    "ListedRecord",
    "LiveChunks",
    "Membership",
    "Peers",
    "QueueEntry",
    "RecordPage",
    "RecordScan",
    "Records",
    "Reference",
    "References",
    "RequestHandler",
    "SegmentUsage",
    "Segments",
    "SiftedRecords",
    "Store",
    "StoredChunk",
    "Storing",
    "Trees",
    "Usage",
]
