"""Classifies and counts orphans: chunks that no version lists, although no delete has released them.

A crash during an upload, a missed delete and a rebuilt index leave orphans that are garbage. A loss of records leaves
orphans that are users' data. Each orphan gets a *mark* with its `Kind` in the collector's queue, and the totals for
each kind tell the two cases apart, as far as that is possible without knowing what has happened.

An object counts towards `SUSPECT_SHARE` once the walk has renewed its references, within about 12 hours of its upload.
Orphans are checked again every 12 hours, and after a member restarts.
"""

import struct
from collections.abc import Sequence
from enum import IntEnum
from typing import NamedTuple

import msgspec

from dynafs.background.garbage_collection.grace import NOTE_SIZE_BYTES
from dynafs.background.garbage_collection.known_causes import Causes
from dynafs.local.ports import QueueEntry, Reference, Store

#: Unexplained orphans of more than this share of a node's segments point to missing records.
SUSPECT_SHARE = 0.05
#: The same after peers have refilled a rebuilt index, which finds all dead space in the segments again.
SUSPECT_SHARE_REBUILT = 0.9
#: Unindexed chunks of more uploads than these point to an outdated index, unless a known crash explains them.
INTERRUPTED_UPLOADS_MAX = 64
#: More unindexed bytes than these do too, since the index is synced about twice a second while chunks arrive.
UNINDEXED_BYTES_MAX = 1 << 30
#: Objects that a preview names for each node.
NAMES_MAX = 10
_MARK = struct.Struct(">Bd")


class Kind(IntEnum):
    """What a scan has found out about an expired reference that no delete has released. The values are stored."""

    #: A version of another upload lists the chunk, which is therefore no orphan.
    SHARED = 0
    #: The object was deleted or replaced, or the upload was never seen as a version.
    EXPLAINED = 1
    #: The object has no record, and this node has found the chunk in a segment or released it on its own guess.
    FOUND = 2
    #: The upload was a version, and not even a tombstone is left of it.
    VANISHED = 3


class Mark(NamedTuple):
    """The finding of a scan. It is appended to the note of a queue entry's first check, and valid as long as that is.

    at_s: the node's running time when the mark was made.
    """

    kind: Kind
    at_s: float


def mark_of(entry: QueueEntry) -> Mark | None:
    """Return the mark in an entry's note, if it has one."""
    if entry.note is None or len(entry.note) != NOTE_SIZE_BYTES + _MARK.size:
        return None
    kind, at_s = _MARK.unpack_from(entry.note, NOTE_SIZE_BYTES)
    return Mark(Kind(kind), at_s)


def with_mark(entry: QueueEntry, mark: Mark) -> QueueEntry:
    """Return an entry that has had its first check, with another mark."""
    assert entry.note, "a reference would be marked before its first check"
    return entry._replace(note=entry.note[:NOTE_SIZE_BYTES] + _MARK.pack(*mark))


class Tally(msgspec.Struct):
    """The orphans of one node.

    latest_s: the running time of the newest mark.
    names: some of the objects that the orphans were written for.
    is_alarming: whether they may belong to objects whose records are missing.
    accepted_ms: the latest acceptance of a loss that the count has considered.
    settled_s: the running time at which an alarm has ended or a loss was accepted. Their week begins no earlier.
    """

    chunks: int = 0
    size_bytes: int = 0
    latest_s: float = 0.0
    names: list[str] = []
    is_alarming: bool = False
    accepted_ms: int = 0
    settled_s: float = 0.0


class OrphanCount:
    """Adds up the orphans of one pass through the queue."""

    def __init__(self, store: Store, accepted_ms: int) -> None:
        self._store = store
        #: older references belong to an accepted loss, or cannot tell whether their upload was a version
        self._explained_ms = max(accepted_ms, store.progress.upgraded_ms)
        #: the guessed references in the queue, marked or not
        self.guesses = 0
        self._found_chunks = 0
        self.tally = Tally()
        self._sizes_bytes = dict.fromkeys(Kind, 0)
        self._found_uploads: set[bytes] = set()
        self._last_chunk_id = b""

    async def add(self, marked: Sequence[tuple[Reference, Mark]]) -> None:
        """Count references, which must come in the order of their chunk ids. Raises StoreError."""
        tally = self.tally
        places = await self._store.locate_chunks([reference.chunk_id for reference, _ in marked])
        for (reference, mark), place in zip(marked, places, strict=True):
            tally.latest_s = max(tally.latest_s, mark.at_s)
            if reference.chunk_id == self._last_chunk_id:
                continue
            self._last_chunk_id = reference.chunk_id
            size_bytes = place.stored_bytes if place else 0
            tally.chunks += 1
            tally.size_bytes += size_bytes
            if mark.kind is not Kind.VANISHED or reference.since_ms > self._explained_ms:
                self._sizes_bytes[mark.kind] += size_bytes
            self._found_chunks += mark.kind is Kind.FOUND
            if mark.kind is Kind.FOUND and len(self._found_uploads) <= INTERRUPTED_UPLOADS_MAX:
                self._found_uploads.add(reference.upload_id)
            name = reference.key.replace(b"\0", b"/").decode(errors="replace")
            if name and len(tally.names) < NAMES_MAX and name not in tally.names:
                tally.names.append(name)

    def is_suspect(self, causes: Causes) -> bool:
        """Return whether there are more orphans than ordinary events explain.

        After a rebuild of the index many `FOUND` ones are normal, so they have a much higher limit of their own.
        """
        total_bytes = sum(self._store.segment_sizes().values())
        suspect_bytes = self._sizes_bytes[Kind.VANISHED]
        found_bytes = self._unexplained_found_bytes(causes)
        if not causes.is_rebuilt:
            suspect_bytes += found_bytes
        return suspect_bytes > SUSPECT_SHARE * total_bytes or found_bytes > SUSPECT_SHARE_REBUILT * total_bytes

    def is_explained(self, causes: Causes) -> bool:
        """Return whether no orphan points to missing records, however small the store is."""
        return not (self._sizes_bytes[Kind.VANISHED] or self._unexplained_found_bytes(causes))

    def _unexplained_found_bytes(self, causes: Causes) -> int:
        """Estimate the size of the `FOUND` orphans without a known cause. 0 if they are as few as any crash leaves."""
        chunks = self._found_chunks - causes.guesses
        if chunks <= 0:
            return 0
        size_bytes = self._sizes_bytes[Kind.FOUND] * chunks // self._found_chunks
        are_many = min(chunks, len(self._found_uploads)) > INTERRUPTED_UPLOADS_MAX
        return size_bytes if causes.is_rebuilt or are_many or size_bytes > UNINDEXED_BYTES_MAX else 0
