"""Lists the pieces that one node has to convert after erasure coding was turned on or off.

A *piece* is a whole copy of a chunk, or one of its fragments. With coding on, the backlog has the whole copies that are
worth coding; with coding off, it has all fragments.

Pieces are listed segment by segment, so that compaction can free each segment file soon. In the order of ids, all
segments would empty at the same slow rate, and much of the data would be stored in both forms meanwhile.

A copy stays whole if compression saves more than coding would, which may show only when it is read. So that later runs
do not read it again, each segment has a stored offset up to which it is *examined*. That offset does not advance while
the segment is *unsettled*: while it has pieces that this run could not deal with.
"""

from collections.abc import AsyncIterator, Callable
from itertools import groupby

import msgspec

from dynafs.background.repair.disk_order import DiskOrder
from dynafs.cluster.jobs.job import Job
from dynafs.core.ring.fragments import is_codable, is_fragment, is_smaller_whole
from dynafs.core.ring.view import RingView
from dynafs.errors import StoreFull
from dynafs.local.ports import Store, StoredChunk

#: Pieces that are worked on before the run may give up.
BACKLOG_MAX = 4096
#: {segment: offset up to which all whole copies compress too well}, so that they are not read in every run.
EXAMINED_FACT = "conversion_examined"


class Backlog:
    """What one run has to convert. It shows the size as the total of the job's progress."""

    def __init__(self, job: Job, store: Store, view: RingView) -> None:
        self._job = job
        self._store = store
        self._view = view
        #: {segment: its size at the start}. Copies that arrive later are left to the next run.
        self._sizes = store.segment_sizes()
        self._examined = self._stored_offsets() if store.is_compressing and not job.is_requested else {}
        #: segments with pieces that this run has left to the next
        self._unsettled: set[int] = set()
        self._order = DiskOrder(job, store)
        #: size of the pieces that are left; the caller subtracts those that it has dealt with
        self.size_bytes = 0

    def close(self) -> None:
        """Free the list."""
        self._order.close()

    def _stored_offsets(self) -> dict[int, int]:
        """Return the offsets of `EXAMINED_FACT` for the segments that still exist."""
        try:
            examined_offsets = msgspec.msgpack.decode(self._store.fact(EXAMINED_FACT) or b"", type=dict[int, int])
        except msgspec.DecodeError:
            return {}
        return {segment: offset for segment, offset in examined_offsets.items() if segment in self._sizes}

    async def by_segment(self, is_up: Callable[[str], bool]) -> AsyncIterator[list[StoredChunk]]:
        """Yield the pieces of one segment after another, some in parts. Raises StoreError."""
        # This sorts the due pieces by their place on the disk. It yields only those that the list had no room for.
        async for left_out in self._order.collect(self._is_due):
            self._unsettled.update(piece.segment for piece in left_out)
            self._job.note(StoreFull("the disk has no space for the whole list of chunks to convert"))
        self.size_bytes = self._order.size_bytes
        self._job.progress.begin("copies" if self._view.is_coding else "fragments", self.size_bytes)
        while pieces := await self._order.take(BACKLOG_MAX):
            before_bytes = self.size_bytes
            for _, in_segment in groupby(pieces, key=lambda piece: piece.segment):
                yield list(in_segment)
            # Meanwhile, the caller has subtracted the pieces that it has converted.
            has_progressed = self.size_bytes != before_bytes
            if not has_progressed and self._is_member_down(is_up):
                # The rest most likely waits for the same node.
                return

    def _is_member_down(self, is_up: Callable[[str], bool]) -> bool:
        return not all(is_up(node) or node in self._view.ring.vacated for node in self._view.nodes)

    def _is_due(self, piece: StoredChunk) -> bool:
        """Return whether a piece belongs in the backlog."""
        if not self._view.is_coding:
            return is_fragment(piece.chunk_id)
        return (
            is_codable(piece.size_bytes)
            and not is_fragment(piece.chunk_id)
            and not is_smaller_whole(piece.size_bytes, piece.stored_bytes, self._view.n)
            and self._examined.get(piece.segment, 0) < piece.offset < self._sizes.get(piece.segment, 0)
        )

    def note_unsettled(self, segment: int) -> None:
        """Note that a segment has pieces for the next run."""
        self._unsettled.add(segment)

    async def note_examined(self, last: StoredChunk) -> None:
        """Note that the whole copies in a segment up to this one are to stay, unless some are unsettled."""
        if last.segment not in self._unsettled:
            self._examined[last.segment] = last.offset
            await self._store.put_fact(EXAMINED_FACT, msgspec.msgpack.encode(self._examined))
