"""Counts the size of deleted chunks that still wait for garbage collection.

Each upload that uses a chunk has a reference to it, which a delete releases. A chunk counts as deleted once all its
references are released.

One released reference is not enough: a completed multipart upload releases those of its parts, but the chunks live on.

The total is kept in memory, where no crash or downgrade can make it wrong. `count` builds it page by page, in the order
of chunk ids, from garbage collection's queue of released references. `following` adjusts it when a commit changes
chunks that are already counted. Counting starts over if the index is reopened after a failure, which changes
`Index.opening`. The total serves only for reports, and to decide when to start reclaiming space.
"""

from collections.abc import Collection, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

from dynafs.core.files.version import UPLOAD_ID_SIZE_BYTES
from dynafs.core.ring.fragments import is_fragment
from dynafs.errors import StoreError
from dynafs.local.ports.rows import ChunkSizes
from dynafs.local.storage.disk import Index
from dynafs.local.storage.index.reference_queue import scan_queue
from dynafs.local.storage.index.row_codecs import CHUNK_ID_SIZE_BYTES, decode_reference

_LAST_CHUNK = b"\xff" * CHUNK_ID_SIZE_BYTES
_LAST_UPLOAD = b"\xff" * UPLOAD_ID_SIZE_BYTES


class DeletedChunks:
    """Counts on the thread of the chunk lane; any thread may read the result."""

    def __init__(self, index: Index) -> None:
        self._index = index
        self._opening = index.opening
        self.sizes = ChunkSizes()
        #: the chunks up to this id are counted
        self._counted_to = b"" if scan_queue(index, b"", 1) else _LAST_CHUNK

    @property
    def is_complete(self) -> bool:
        """Whether all chunks are counted."""
        return self._counted_to == _LAST_CHUNK and self._opening == self._index.opening

    def count(self, limit: int) -> None:
        """Count the chunks of up to `limit` more entries of the queue."""
        if self._opening != self._index.opening:
            self.sizes = ChunkSizes()
            self._opening = self._index.opening
            self._counted_to = b""
        after = self._counted_to + _LAST_UPLOAD if self._counted_to else b""
        page = scan_queue(self._index, after, limit)
        chunk_ids = {entry.row[:CHUNK_ID_SIZE_BYTES] for entry in page}
        self.sizes = _sum(self.sizes, *map(self._if_deleted, chunk_ids))
        self._counted_to = max(chunk_ids) if len(page) == limit else _LAST_CHUNK

    def following(self, released: Collection[bytes], changed: Collection[bytes]) -> AbstractContextManager[None]:
        """Return a context that updates the count for a batch, which the caller applies inside it.

        released: the chunks of which the batch releases a reference.
        changed: the chunks that it uses again, moves or removes.
        """
        # While no chunk counts as deleted, only the released ones are examined.
        touched = {*released, *changed} if self.sizes.stored_bytes else released
        counted = [chunk_id for chunk_id in touched if chunk_id <= self._counted_to]
        return self._comparing(counted) if counted else nullcontext()

    @contextmanager
    def _comparing(self, counted: Collection[bytes]) -> Iterator[None]:
        """Compare chunks before and after the context."""
        before = self._total(counted)
        yield
        # Stop at zero: references that an older dynafs has released are not in the queue, so were never counted.
        left = ChunkSizes(*(max(size - gone, 0) for size, gone in zip(self.sizes, before, strict=True)))
        self.sizes = _sum(left, self._total(counted))

    def _total(self, chunk_ids: Collection[bytes]) -> ChunkSizes:
        """Return the total sizes of the deleted ones among these chunks."""
        try:
            return _sum(*map(self._if_deleted, chunk_ids))
        except StoreError:
            # A figure for reports must not fail a commit. No opening has this number, so `count` starts over.
            self._opening = -1
            return ChunkSizes()

    def _if_deleted(self, chunk_id: bytes) -> ChunkSizes:
        """Return the sizes of a chunk if it is stored and all its references are released, else zeros."""
        if (place := self._index.chunk(chunk_id)) is None:
            return ChunkSizes()
        for row, value in self._index.scan("references", chunk_id):
            if not row.startswith(chunk_id):
                break
            if not decode_reference(row, value).has_ended:
                return ChunkSizes()
        plain_bytes = place.chunk_size_bytes
        saved_bytes = plain_bytes - place.size_bytes
        fragment_bytes = plain_bytes if is_fragment(chunk_id) else 0
        return ChunkSizes(place.size_bytes, saved_bytes, fragment_bytes)


def _sum(*sizes: ChunkSizes) -> ChunkSizes:
    return ChunkSizes(*map(sum, zip(*sizes, strict=True)))
