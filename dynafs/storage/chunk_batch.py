"""One batch of the chunk lane: computes the combined effect of its writes before anything is written."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain

import msgspec

from dynafs.errors import ChunkMismatch, ChunkMissing, DynafsError
from dynafs.ports import Body, Hint, QueueEntry, Reference
from dynafs.storage.disk import ChunkPlace, Index
from dynafs.storage.index.cached_rows import CachedRows
from dynafs.storage.index.merkle import CHUNKS, TreeWrites
from dynafs.storage.index.reference_queue import dequeue, enqueue, enqueue_missing, update_entries
from dynafs.storage.index.row_codecs import decode_reference, encode_hint, encode_reference, hint_row
from dynafs.storage.recovery import indexed_key
from dynafs.wire.segments import chunk_id_of


@dataclass(slots=True)
class ChunkWrite:
    """A change to the stored chunks or their references. error: set if only this write fails."""

    chunk_id: bytes
    future: "asyncio.Future[None]"
    error: DynafsError | None = field(default=None, kw_only=True)

    @property
    def size_bytes(self) -> int:
        """Bytes appended to a segment."""
        return 0


@dataclass(slots=True)
class PutChunk(ChunkWrite):
    """Store a chunk and a reference to it."""

    upload_id: bytes
    key: bytes
    body: Body
    is_verified: bool
    hint: Hint | None = None

    @property
    def size_bytes(self) -> int:
        """Bytes appended to a segment."""
        return len(self.body)


@dataclass(slots=True)
class MoveChunk(ChunkWrite):
    """Copy a verified chunk to the current segment, unless its place has changed. This ends a quarantine."""

    place: ChunkPlace
    body: Body

    @property
    def size_bytes(self) -> int:
        """Bytes appended to a segment."""
        return len(self.body)


@dataclass(slots=True)
class Quarantine(ChunkWrite):
    """Stop serving a damaged copy, unless its place has changed."""

    place: ChunkPlace


@dataclass(slots=True)
class Confirm(ChunkWrite):
    """Create a reference or renew its time. Fails with ChunkMissing if the chunk is not stored here."""

    upload_id: bytes
    key: bytes


@dataclass(slots=True)
class Release(ChunkWrite):
    """Mark a reference to be checked soon."""

    upload_id: bytes


@dataclass(slots=True)
class EditQueue(ChunkWrite):
    """Change the queue of collection, see `reference_queue`."""

    added: Sequence[Reference] = ()
    updated: Sequence[QueueEntry] = ()


@dataclass(slots=True)
class DropReference(ChunkWrite):
    """Remove a reference if its value is unchanged, and the chunk with its last reference, unless keeps_last."""

    upload_id: bytes
    value: bytes
    keeps_last: bool = False


@dataclass(slots=True)
class RemoveSegment(ChunkWrite):
    """Remove a segment without live data."""

    number: int


@dataclass(slots=True)
class TruncateSegment(ChunkWrite):
    """Free the end of a segment, which has no live data after `end`."""

    number: int
    end: int


@dataclass(slots=True)
class Recount(ChunkWrite):
    """Recompute a branch of the chunk tree."""

    branch: int


@dataclass(slots=True)
class SealSegment(ChunkWrite):
    """Continue in a new segment if this one is being written."""

    number: int


class ChunkBatch:
    """Combines writes. Results of earlier writes in the batch take precedence over the index.

    entries: {chunk id: (upload id, key, body)} to append. must_sync: whether the index must be synced, because the
    batch contains changes that recovery could not restore from segments.
    """

    def __init__(self, index: Index, wall_ms: Callable[[], int], sums: CachedRows[int]) -> None:
        self._index, self._wall_ms = index, wall_ms
        self.writes = index.batch()
        self.entries: dict[bytes, tuple[bytes, bytes, Body]] = {}
        self.must_sync = False
        self.trees = TreeWrites(index, sums.take())
        self.removed: list[int] = []
        self.truncated: list[TruncateSegment] = []
        self.sealed: list[int] = []
        self._gone: set[bytes] = set()
        #: {chunk id: {upload id: value, None if removed}}
        self._references: dict[bytes, dict[bytes, bytes | None]] = {}

    def load(self, writes: Sequence[ChunkWrite]) -> None:
        """Read the rows that these writes need into the index's cache, all at once."""
        self._index.load("chunks", [one.chunk_id for one in writes if one.chunk_id])
        ended = [one.chunk_id + one.upload_id for one in writes if isinstance(one, Release | DropReference)]
        self._index.load("references", ended)

    def fold(self, write: ChunkWrite) -> None:
        """Add one write to the batch."""
        match write:
            case PutChunk():
                self._put(write)
            case MoveChunk():
                self._move(write)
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
            case RemoveSegment():
                self.writes.delete("node", indexed_key(write.number))
                self.removed.append(write.number)
            case TruncateSegment():
                self.truncated.append(write)
            case Recount():
                self.trees.recount(CHUNKS, write.branch)
            case SealSegment():
                self.sealed.append(write.number)

    def settle_trees(self) -> None:
        """Add the changes of the chunk tree. Call it after the last `fold`."""
        for chunk_id in self.entries.keys() | self._gone:
            self.trees.set_chunk(chunk_id, is_here=chunk_id in self.entries)
        self.trees.write_to(self.writes)

    def _has(self, chunk_id: bytes) -> bool:
        return chunk_id in self.entries or (chunk_id not in self._gone and self._index.chunk(chunk_id) is not None)

    def _put(self, write: PutChunk) -> None:
        if not write.is_verified and (actual := chunk_id_of(write.body)) != write.chunk_id:
            write.error = ChunkMismatch(write.chunk_id.hex(), actual.hex())
            return
        if self._has(write.chunk_id):
            # The chunk is already stored; only the reference is new.
            self.must_sync = True
        else:
            self.entries[write.chunk_id] = (write.upload_id, write.key, write.body)
        self._refer(write.chunk_id, write.upload_id, write.key, self._wall_ms())
        if write.hint is not None:
            self.writes.put("hints", hint_row(write.hint), encode_hint(write.hint))
            self.must_sync = True

    def _move(self, write: MoveChunk) -> None:
        place = self._index.chunk(write.chunk_id) or self._index.quarantined(write.chunk_id)
        is_here = write.chunk_id not in self._gone and place == write.place
        if is_here and write.chunk_id not in self.entries:
            unused = Reference(write.chunk_id, bytes(16), b"", 0)
            reference = next(self._references_to(write.chunk_id), unused)
            self.entries[write.chunk_id] = (reference.upload_id, reference.key, write.body)

    def _quarantine(self, write: Quarantine) -> None:
        if write.chunk_id in self.entries or self._index.chunk(write.chunk_id) != write.place:
            return
        self.writes.delete("chunks", write.chunk_id)
        entry = {"place": write.place.row, "found_unix_ms": self._wall_ms()}
        self.writes.put("quarantine", write.chunk_id, msgspec.msgpack.encode(entry))
        self._gone.add(write.chunk_id)
        self.must_sync = True

    def _refer(self, chunk_id: bytes, upload_id: bytes, key: bytes, since_ms: int) -> None:
        value = encode_reference(key, since_ms)
        self._references.setdefault(chunk_id, {})[upload_id] = value
        self.writes.put("references", chunk_id + upload_id, value)

    def _reference(self, chunk_id: bytes, upload_id: bytes) -> bytes | None:
        changed = self._references.get(chunk_id, {})
        return changed[upload_id] if upload_id in changed else self._index.get("references", chunk_id + upload_id)

    def _confirm(self, write: Confirm) -> None:
        if self._has(write.chunk_id):
            self._refer(write.chunk_id, write.upload_id, write.key, self._wall_ms())
            self.must_sync = True
        else:
            write.error = ChunkMissing(f"this node has no copy of chunk {write.chunk_id.hex()}")

    def _release(self, write: Release) -> None:
        value = self._reference(write.chunk_id, write.upload_id)
        row = write.chunk_id + write.upload_id
        if value is not None and not (reference := decode_reference(row, value)).is_released:
            self._refer(write.chunk_id, write.upload_id, reference.key, 0)
            enqueue(self.writes, row)

    def _drop(self, write: DropReference) -> None:
        chunk_id, upload_id = write.chunk_id, write.upload_id
        row, value = chunk_id + upload_id, self._reference(chunk_id, upload_id)
        if value is None or decode_reference(row, value) != decode_reference(row, write.value):
            return
        is_last = self._is_last(chunk_id, upload_id)
        if is_last and write.keeps_last:
            return
        self.writes.delete("references", row)
        dequeue(self.writes, row)
        self._references.setdefault(chunk_id, {})[upload_id] = None
        if is_last:
            self.writes.delete("chunks", chunk_id)
            self.writes.delete("quarantine", chunk_id)
            self.entries.pop(chunk_id, None)
            self._gone.add(chunk_id)

    def _is_last(self, chunk_id: bytes, upload_id: bytes) -> bool:
        # Later rows first: references are dropped in order, and skipping all dropped ones each time is quadratic.
        others = chain(self._references_to(chunk_id, upload_id), self._references_to(chunk_id))
        return all(one.upload_id == upload_id for one in others)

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
