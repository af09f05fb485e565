"""Rewrites one segment, to free its dead space or to compress it.

Rule: the segment is closed. Its live chunks are read, verified, appended to a segment for moved chunks, synced, read
back and only then indexed, a batch at a time. The old file is removed once no durable index entry points to it. A
corrupt copy stays where it is, and its segment with it, until a good copy has replaced it.

Chunks move from the end of the segment. Above the soft mark it is truncated behind them, so that the room for one chunk
is enough.

Tested by power cuts at every operation (tests/local/storage/test_crash_points.py) and in the simulator.
"""

from collections.abc import Awaitable, Callable

from dynafs.background.compaction.segment_usage import count_chunks
from dynafs.cluster.jobs.job import Job
from dynafs.core.wire.segments import ENTRY_HEADER_SIZE_BYTES
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import LiveChunks, SegmentUsage, Store, StoredChunk

log = get_logger()

#: Chunks that are looked up in the index, or moved, at once.
PAGE_CHUNKS = 256
#: Plain bytes that are moved with one sync. Writes of new chunks wait for it.
BATCH_BYTES_MAX = 4 << 20
#: Share of a segment that compression must save to be worth a rewrite.
SAVING_SHARE_MIN = 0.25


class SegmentRewriter:
    """Rewrites the segments of one node. Its methods raise StoreError."""

    def __init__(self, store: Store, job: Job, step: Callable[[int], Awaitable[None]]) -> None:
        """Set up the rewriting of a store's segments.

        step: called with the number of bytes just moved. It pauses to keep to the job's rate limit.
        """
        self._store = store
        self._job = job
        self._step = step
        #: dead space of the segments that were removed since the start
        self.freed_bytes = 0

    async def reclaim(self, usage: SegmentUsage, share_min: float) -> bool:
        """Rewrite a segment if its live chunks confirm that `share_min` is dead; return whether it was removed."""
        live = await self._live_chunks(usage.number)
        if share_min and live.size_bytes > (1 - share_min) * usage.size_bytes:
            return False
        return await self._rewrite(usage, live.chunks)

    async def compress(self, usage: SegmentUsage) -> bool:
        """Rewrite a segment if a sample shows that it compresses well; return False if it needs another attempt."""
        await self._step(0)
        saving_bytes = usage.saving_bytes
        if usage.sampled_bytes < usage.size_bytes:
            saving_bytes = await self._store.sample_segment(usage.number, usage.size_bytes)
        if saving_bytes < SAVING_SHARE_MIN * usage.size_bytes:
            return True
        if await self._store.is_segment_shared(usage.number):
            # The backup keeps the old file, so the disk would hold both forms.
            return False
        return await self._rewrite(usage, (await self._live_chunks(usage.number)).chunks)

    async def _live_chunks(self, segment: int) -> LiveChunks:
        """Close a segment and return its live chunks: by its headers, or by the whole index if those are damaged."""
        await self._step(0)
        # Like any write, this reopens an index that has failed. A reopening after the listing would invalidate it.
        await self._store.close_segment(segment)
        await count_chunks(self._store, self._job)
        if (live := await self._store.live_chunks(segment)) is not None:
            return live
        chunks: list[StoredChunk] = []
        after = b""
        while page := await self._store.scan_chunks(after, PAGE_CHUNKS):
            await self._step(0)
            chunks += [chunk for chunk in page if chunk.segment == segment]
            after = page[-1].chunk_id
        return LiveChunks(chunks, sum(chunk.stored_bytes + ENTRY_HEADER_SIZE_BYTES for chunk in chunks))

    async def _rewrite(self, usage: SegmentUsage, chunks: list[StoredChunk]) -> bool:
        """Move the live chunks out of a closed segment and remove it; return whether it was removed.

        Bytes are cut off or removed only after `move_chunks` has made the new copies of live chunks durable, and not
        while a corrupt chunk pins the segment.

        chunks: all chunks that the index has in this segment. The caller must have listed them after closing it.
        """
        segment = usage.number
        unmoved = sorted(chunks, key=lambda one: one.offset)
        assert all(one.segment == segment for one in unmoved), (
            "the offsets of another segment would decide what is cut off"
        )
        while unmoved:
            space = self._store.space()
            is_tight = space is None or space.writable_bytes < 4 * BATCH_BYTES_MAX or self._store.is_full()
            if (is_tight or self._store.reached_mark()) and segment not in self._store.pinned_segments():
                await self._store.truncate_segment(segment, unmoved[-1].offset + unmoved[-1].stored_bytes)
            batch = _take_batch(unmoved, 0 if is_tight else BATCH_BYTES_MAX)
            await self._store.move_chunks([chunk.chunk_id for chunk in batch], segment)
            self._job.status.items += len(batch)
            await self._step(sum(chunk.stored_bytes for chunk in batch))
        if segment in self._store.pinned_segments():
            return False
        await self._store.remove_segment(segment)
        self.freed_bytes += usage.dead_bytes
        self._job.status.mended += 1
        log.info("segment.removed", segment=segment, moved=len(chunks))
        return True


def may_compress(usage: SegmentUsage) -> bool:
    """Return whether a segment could save enough if all that has not been sampled were to vanish."""
    saving_bytes_max = min(usage.saving_bytes + usage.size_bytes - usage.sampled_bytes, usage.uncompressed_bytes)
    return usage.size_bytes > 0 and saving_bytes_max >= SAVING_SHARE_MIN * usage.size_bytes


def _take_batch(chunks: list[StoredChunk], size_bytes_max: int) -> list[StoredChunk]:
    """Take chunks from the end of a list, at least one, and return them in their order."""
    batch = [chunks.pop()]
    size_bytes = batch[0].size_bytes
    while chunks and len(batch) < PAGE_CHUNKS:
        size_bytes += chunks[-1].size_bytes
        if size_bytes > size_bytes_max:
            break
        batch.append(chunks.pop())
    return batch[::-1]
