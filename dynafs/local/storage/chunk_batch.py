"""Computes the combined effect of a batch of writes to chunks. `chunk_writes` defines them.

`chunk_table` then appends the new chunks to segment files and applies the changes to the index.

A reference's `since_ms` is normally the time of its last confirmation. Two special values mark it as released: 0 if its
upload is known to have ended, and GUESSED_MS (1) if the node only suspects that it is unused.

Names such as "chunks" and "node" are the index's column families (`disk.FAMILIES`).
"""

from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from typing import NamedTuple

from crc32c import crc32c

from dynafs.core.wire.fragments import checked_id
from dynafs.core.wire.segments import transfer_checksum
from dynafs.errors import ChunkMismatch, ChunkMissing
from dynafs.local.ports import Body, Reference
from dynafs.local.ports.rows import GUESSED_MS, confirmation_ms
from dynafs.local.storage.chunk_checksums import (
    BlockSums,
    remove_sums,
    store_sums,
    sums_to_store,
)
from dynafs.local.storage.chunk_writes import (
    AcceptDamage,
    Adopt,
    ChunkWrite,
    CloseSegment,
    Confirm,
    DropReference,
    EditQueue,
    Move,
    MoveChunks,
    NoteEnd,
    NoteSample,
    PutChunk,
    Quarantine,
    Recount,
    Release,
    RemoveSegment,
    TruncateSegment,
)
from dynafs.local.storage.disk import ChunkPlace, Index, encode_quarantined
from dynafs.local.storage.index.cached_rows import CachedRows
from dynafs.local.storage.index.merkle import CHUNKS, TreeWrites
from dynafs.local.storage.index.reference_queue import dequeue, enqueue, enqueue_missing, update_entries
from dynafs.local.storage.index.row_codecs import (
    decode_reference,
    encode_hint,
    encode_reference,
    hint_row,
    reference_in,
)
from dynafs.local.storage.recovery import LAST_SEGMENT_KEY, FoundEntry, last_segment, set_indexed_end
from dynafs.local.storage.segment_ledger import PlaceChange
from dynafs.local.storage.segment_samples import Sample, write_sample


class PendingAppend(NamedTuple):
    """A chunk that waits to be appended.

    plain_size_bytes: its size before compression, or None if the body is not compressed.
    """

    upload_id: bytes
    key: bytes
    body: Body
    is_moved: bool = False
    plain_size_bytes: int | None = None
    sums: BlockSums | None = None


class ChunkBatch:
    """Combines writes. Results of earlier writes in the batch take precedence over the index.

    Call `fold` for each write, `place` for each appended entry, and then `settle`.

    writes: the resulting changes to the index.
    opening: the value of `Index.opening` for which they were computed.
    entries: {chunk id: entry to append}.
    places: {chunk id: its new place}.
    samples: {segment: its compression estimate, None to remove it}.
    must_sync: whether the index must be synced, because recovery could not restore some changes from segments.
    """

    def __init__(self, index: Index, wall_ms: Callable[[], int], sums: CachedRows[int]) -> None:
        self._index = index
        self._wall_ms = wall_ms
        self.writes = index.batch()
        self.opening = index.opening
        self.entries: dict[bytes, PendingAppend] = {}
        self.places: dict[bytes, ChunkPlace] = {}
        self.samples: dict[int, Sample | None] = {}
        self.must_sync = False
        self.trees = TreeWrites(index, sums.take())
        self.removed: list[RemoveSegment] = []
        self.truncated: list[TruncateSegment] = []
        self.closed: list[int] = []
        #: {chunk id: its place in quarantine, None if it is not there any more}
        self.quarantined: dict[bytes, ChunkPlace | None] = {}
        self.accepted: set[bytes] = set()
        #: the chunks that lose an unreleased reference, and the stored ones that gain one
        self.released: set[bytes] = set()
        self.renewed: set[bytes] = set()
        #: the chunks that this batch removes or quarantines
        self._gone: set[bytes] = set()
        self._adopted: dict[bytes, FoundEntry] = {}
        #: {chunk id: its place in the index}, as far as it was looked up
        self._stored: dict[bytes, ChunkPlace | None] = {}
        #: {chunk id: {upload id: value, None if removed}}
        self._references: dict[bytes, dict[bytes, bytes | None]] = {}

    def load(self, writes: Sequence[ChunkWrite]) -> None:
        """Read the rows that these writes need into the index's cache, all at once."""
        if len(writes) == 1:
            return
        self._index.load("chunks", [write.chunk_id for write in writes if write.chunk_id])
        rows = [
            write.chunk_id + write.upload_id
            for write in writes
            if isinstance(write, Release | DropReference)
            or (isinstance(write, PutChunk | Confirm) and write.keeps_release)
        ]
        self._index.load("references", rows)

    def fold(self, write: ChunkWrite) -> None:
        """Add one write to the batch."""
        match write:
            case PutChunk():
                self._put(write)
            case MoveChunks():
                for move in write.moves:
                    self._move(move)
            case Quarantine():
                self._quarantine(write)
            case Confirm():
                self._confirm(write)
            case Release():
                self._release(write)
            case EditQueue():
                enqueue_missing(self._index, self.writes, write.added)
                update_entries(self.writes, write.updated, self._reference)
            case DropReference():
                self._drop(write)
            case Recount():
                self.trees.recount(CHUNKS, write.branch)
            case _:
                self._fold_for_segment(write)

    def _fold_for_segment(self, write: ChunkWrite) -> None:
        """Add a write that concerns segment files or their damage."""
        match write:
            case RemoveSegment():
                self.note_sample(write.number, None)
                self.removed.append(write)
            case TruncateSegment():
                self.truncated.append(write)
            case AcceptDamage():
                self._accept_damage(write.chunk_id)
            case Adopt():
                self._adopted |= {entry.header.chunk_id: entry for entry in write.entries}
            case NoteEnd():
                self._note_end(write)
            case CloseSegment():
                self.closed.append(write.number)
            case NoteSample():
                self.note_sample(write.number, write.sample)

    def _note_end(self, write: NoteEnd) -> None:
        set_indexed_end(self._index, self.writes, write.number, write.end)
        if not write.end:
            self.writes.put("node", LAST_SEGMENT_KEY, b"%d" % last_segment(self._index))
        self.must_sync = True

    def note_sample(self, segment: int, sample: Sample | None) -> None:
        """Store the sample of a segment; None removes it."""
        self.samples[segment] = sample
        write_sample(self.writes, segment, sample)

    def place(self, chunk_id: bytes, place: ChunkPlace) -> None:
        """Index a chunk where it is intact."""
        self.places[chunk_id] = place
        self.writes.put_chunk(chunk_id, place)
        self._end_quarantine(chunk_id)

    def _end_quarantine(self, chunk_id: bytes) -> None:
        # A needless removal would leave a deletion marker for each new chunk, and thousands of them cause a flush.
        if chunk_id in self.quarantined or self._index.get("quarantine", chunk_id) is not None:
            self.writes.delete("quarantine", chunk_id)
            self.quarantined[chunk_id] = None

    def changed_places(self) -> list[PlaceChange]:
        """Return (chunk id, former place, new place) of each change. Call it just before the batch is applied."""
        return [
            (chunk_id, self._stored_place(chunk_id), self.places.get(chunk_id))
            for chunk_id in self.places.keys() | self._gone
        ]

    def settle(self) -> None:
        """Finish the batch: index adopted chunks, and update the Merkle tree and the chunks' block checksums."""
        # Adoptions come last, because `fold` knows only chunks that are in the index or in `entries`.
        adopted = {chunk_id: candidate for chunk_id, candidate in self._adopted.items() if not self._has(chunk_id)}
        for adopted_entry in adopted.values():
            self._adopt(adopted_entry)
        for chunk_id in self.places.keys() | self._gone:
            before = self._stored_place(chunk_id)
            entry = self.entries.get(chunk_id) or adopted.get(chunk_id)
            was_stored = before is not None
            is_stored = entry is not None
            if was_stored != is_stored:
                self.trees.toggle_chunk(chunk_id)
            if entry is not None and entry.sums is not None:
                store_sums(self.writes, chunk_id, entry.sums)
            elif entry is None and before is not None:
                remove_sums(self.writes, chunk_id, before)
        self.trees.write_to(self.writes)

    def _adopt(self, found: FoundEntry) -> None:
        """Index an entry of a segment file that has returned, with a reference if it has none."""
        chunk_id = found.header.chunk_id
        upload_id = found.header.upload_id
        self.place(chunk_id, found.place)
        if self._reference(chunk_id, upload_id) is None:
            # Collection finds out whether it is still in use.
            self._refer(chunk_id, upload_id, found.key, found.since_ms)
            enqueue(self.writes, chunk_id + upload_id)

    def _stored_place(self, chunk_id: bytes) -> ChunkPlace | None:
        if chunk_id not in self._stored:
            self._stored[chunk_id] = self._index.chunk(chunk_id)
        return self._stored[chunk_id]

    def _has(self, chunk_id: bytes) -> bool:
        return chunk_id in self.entries or (chunk_id not in self._gone and self._stored_place(chunk_id) is not None)

    def _put(self, write: PutChunk) -> None:
        """Verify a chunk, and add it with its reference and hint."""
        sums = sums_to_store(write.body)
        if not (write.is_verified or _has_checksum(write, sums)):
            actual_id = checked_id(write.chunk_id, write.body)
            if actual_id != write.chunk_id:
                write.error = ChunkMismatch(write.chunk_id.hex(), actual_id.hex())
                return
        if self._has(write.chunk_id):
            # The chunk is already stored; only the reference is new.
            self.must_sync = True
            if write.chunk_id not in self.entries:
                write.duplicate_of = self._stored_place(write.chunk_id)
        else:
            self.entries[write.chunk_id] = PendingAppend(write.upload_id, write.key, write.body, sums=sums)
        self._renew(write)
        if write.hint is not None:
            self.writes.put("hints", hint_row(write.hint), encode_hint(write.hint))
            self.must_sync = True

    def _move(self, move: Move) -> None:
        """Add a copy of a chunk, unless the chunk was removed, moved or stored again since it was read."""
        place = self._stored_place(move.chunk_id) or self._index.quarantined(move.chunk_id)
        is_here = move.chunk_id not in self._gone and place == move.place
        if is_here and move.chunk_id not in self.entries:
            # An entry's header names one upload that uses the chunk. Any of them will do.
            placeholder = Reference(move.chunk_id, upload_id=bytes(16), key=b"", since_ms=0)
            reference = next(self._references_to(move.chunk_id), placeholder)
            entry = PendingAppend(
                reference.upload_id,
                reference.key,
                move.body,
                is_moved=True,
                plain_size_bytes=move.plain_size_bytes,
                sums=move.sums,
            )
            plain_size_bytes = entry.plain_size_bytes or len(entry.body)
            assert plain_size_bytes == move.place.chunk_size_bytes, "a move would change the size of a chunk"
            self.entries[move.chunk_id] = entry

    def _quarantine(self, write: Quarantine) -> None:
        """Move a chunk's index row to the quarantine, unless the damaged copy has been replaced already."""
        if write.chunk_id in self.entries or self._stored_place(write.chunk_id) != write.place:
            return
        self.writes.delete("chunks", write.chunk_id)
        self.writes.put("quarantine", write.chunk_id, encode_quarantined(write.place, self._wall_ms()))
        self.quarantined[write.chunk_id] = write.place
        self._gone.add(write.chunk_id)
        self.must_sync = True

    def _accept_damage(self, chunk_id: bytes) -> None:
        if chunk_id not in self.quarantined and (place := self._index.quarantined(chunk_id)) is not None:
            self.writes.put("quarantine", chunk_id, encode_quarantined(place, self._wall_ms(), is_accepted=True))
            self.accepted.add(chunk_id)
            self.must_sync = True

    def _refer(self, chunk_id: bytes, upload_id: bytes, key: bytes, since_ms: int) -> None:
        value = encode_reference(key, since_ms)
        self._references.setdefault(chunk_id, {})[upload_id] = value
        self.writes.put("references", chunk_id + upload_id, value)

    def _reference(self, chunk_id: bytes, upload_id: bytes) -> Reference | None:
        row = chunk_id + upload_id
        changed = self._references.get(chunk_id, {})
        value = changed[upload_id] if upload_id in changed else self._index.get("references", row)
        return reference_in(row, value)

    def _confirm(self, write: Confirm) -> None:
        if not self._has(write.chunk_id):
            write.error = ChunkMissing(f"this node has no replica of chunk {write.chunk_id.hex()}")
            return
        self._renew(write)
        self.must_sync = True

    def _renew(self, write: PutChunk | Confirm) -> None:
        """Create a reference or set its time to now, unless it is released and must stay so."""
        held = self._reference(write.chunk_id, write.upload_id) if write.keeps_release else None
        if held is None or not held.is_released:
            since_ms = confirmation_ms(self._wall_ms(), is_listed=isinstance(write, Confirm) and write.is_listed)
            self._refer(write.chunk_id, write.upload_id, write.key, since_ms)
            if write.chunk_id not in self.entries:
                self.renewed.add(write.chunk_id)

    def _release(self, write: Release) -> None:
        """Queue a reference for collection, and mark it as released by setting its time to a special, low value."""
        held = self._reference(write.chunk_id, write.upload_id)
        since_ms = GUESSED_MS if write.is_guess else 0
        # The time only falls, so a guess never overwrites the record of a real delete.
        if held is not None and held.since_ms > since_ms:
            self._refer(write.chunk_id, write.upload_id, held.key, since_ms)
            enqueue(self.writes, write.chunk_id + write.upload_id)
            self.released.add(write.chunk_id)

    def _drop(self, write: DropReference) -> None:
        """Remove a reference, and the chunk too if no other reference to it is stored or in this batch.

        The caller of `drop_reference` has the evidence that the reference is not needed. That evidence applies to the
        value that it read, so a reference that has changed since is kept.
        """
        chunk_id = write.chunk_id
        upload_id = write.upload_id
        row = chunk_id + upload_id
        current = self._reference(chunk_id, upload_id)
        dropped = decode_reference(row, write.value)
        if current != dropped:
            return
        is_last = self._is_last(chunk_id, upload_id)
        if is_last and write.keeps_last:
            return
        self.writes.delete("references", row)
        dequeue(self.writes, row)
        self._references.setdefault(chunk_id, {})[upload_id] = None
        if not dropped.has_ended:
            self.released.add(chunk_id)
        if is_last:
            self.writes.delete("chunks", chunk_id)
            self._end_quarantine(chunk_id)
            self.entries.pop(chunk_id, None)
            self._gone.add(chunk_id)

    def _is_last(self, chunk_id: bytes, upload_id: bytes) -> bool:
        """Return whether no other upload refers to a chunk."""
        # Search after this upload id first. References are dropped in order, so a scan from the start would step over
        # all the deleted ones each time, which takes quadratic time.
        others = chain(self._references_to(chunk_id, upload_id), self._references_to(chunk_id))
        return all(reference.upload_id == upload_id for reference in others)

    def _references_to(self, chunk_id: bytes, first: bytes = b"") -> Iterator[Reference]:
        """Yield the references to a chunk: those of this batch, then the stored ones from an upload id on."""
        changed = self._references.get(chunk_id, {})
        for upload_id, value in changed.items():
            if value is not None:
                yield decode_reference(chunk_id + upload_id, value)
        for row, value in self._index.scan("references", chunk_id + first):
            if not row.startswith(chunk_id):
                return
            if row[len(chunk_id) :] not in changed:
                yield decode_reference(row, value)


def _has_checksum(write: PutChunk, sums: BlockSums | None) -> bool:
    """Return whether a body has the checksum that its sender computed. If not, the hash decides."""
    if write.checksum is None:
        return False
    # Mode 0 keeps the interpreter lock. Only small bodies have no block checksums to take the CRC from.
    crc = crc32c(write.body, gil_release_mode=0) if sums is None else sums.crc
    return transfer_checksum(write.chunk_id, crc) == write.checksum
