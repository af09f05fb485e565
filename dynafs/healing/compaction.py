"""Compaction: rewrites segments that are mostly dead, and removes the old files.

Rule: a segment with less than half of its bytes live is sealed. Each live chunk in it is read, verified, appended to
the current segment, synced and read back. The old file is removed once no durable index entry points to it. A corrupt
copy stays where it is, and its segment with it, until a good copy has replaced it.

Above the soft mark, space matters more than write amplification: the emptiest segments are rewritten even if they are
mostly live. Chunks then move from the end of a segment, which is truncated behind them, so that the room for one chunk
is enough. Above the hard mark the index is compacted as well, because it contains the small files.

Tested by power cuts at every operation (tests/storage/test_crash_points.py) and in the simulator.
"""

from collections import Counter
from collections.abc import AsyncIterator

from dynafs.errors import DynafsError
from dynafs.files.name import SYSTEM_PATH_SIZE_BYTES_MAX
from dynafs.jobs.job import Job, JobRegistry
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Store, StoredChunk
from dynafs.wire.segments import ENTRY_HEADER_SIZE_BYTES

log = get_logger()

#: Chunks looked up in the index at once.
PAGE_CHUNKS = 256
#: Dead space that closes the current segment early.
SEAL_SIZE_BYTES_MIN = 1 << 20
#: Segments rewritten per pass through the index.
VICTIMS_MAX = 8
#: Fastest rewriting: a fraction of what disks and hashing can do.
RATE_BYTES_PER_S_MAX = 64 << 20
#: Dead share from which a segment is rewritten above the soft mark.
URGENT_DEAD_SHARE = 0.02
#: The index does not record the size of an entry's key. Assuming the largest keeps a live segment from looking dead.
OVERHEAD_BYTES_MAX = ENTRY_HEADER_SIZE_BYTES + SYSTEM_PATH_SIZE_BYTES_MAX
#: Longest time from a start to the first run, which measures the dead bytes.
FIRST_RUN_S = 60.0


class Compactor:
    """Frees the dead space in one node's segments."""

    def __init__(self, store: Store, jobs: JobRegistry, interval_s: float) -> None:
        self._store = store
        self.job = jobs.add("compaction", self._compact, interval_s, RATE_BYTES_PER_S_MAX)
        self.job.run_soon(FIRST_RUN_S)
        #: of all segments at the latest pass through the index, None before the first
        self.dead_bytes: int | None = None

    async def _compact(self, job: Job) -> None:
        await self._compact_segments(job, is_urgent=bool(self._store.reached_mark()))
        if self._store.reached_mark() in ("hard", "reserve"):
            start: bytes | None = b""
            while start is not None:
                await job.step()
                start = await self._store.compact_records(start)

    async def _compact_segments(self, job: Job, *, is_urgent: bool) -> None:
        # Not the segments that this run writes: with small chunks, more than half of them can be headers and keys.
        last = max(self._store.segment_sizes(), default=0)
        while victims := await self._choose(job, last, is_urgent=is_urgent):
            for segment in victims:
                await self._store.seal_segment(segment)
            living: dict[int, list[StoredChunk]] = {segment: [] for segment in victims}
            async for chunk in self._chunks(job):
                if chunk.segment in living:
                    living[chunk.segment].append(chunk)
            failed = [segment for segment in victims if not await self._rewrite(job, segment, living[segment])]
            if failed:
                return

    async def _choose(self, job: Job, last: int, *, is_urgent: bool) -> list[int]:
        """Return the segments to rewrite, up to number `last`, the emptiest first."""
        sizes, live = self._store.segment_sizes(), Counter[int]()
        dead = Counter(sizes)
        async for chunk in self._chunks(job):
            live[chunk.segment] += chunk.stored_bytes
            dead[chunk.segment] -= chunk.stored_bytes + OVERHEAD_BYTES_MAX
        self.dead_bytes = sum(max(size_bytes, 0) for size_bytes in dead.values())
        metrics.dead_bytes.set(self.dead_bytes)
        pinned = self._store.pinned_segments()
        newest = max(sizes, default=0)
        victims = [
            segment for segment, size_bytes in sizes.items()
            if segment <= last and segment not in pinned
            and (2 * live[segment] <= size_bytes or (is_urgent and dead[segment] >= URGENT_DEAD_SHARE * size_bytes))
            and (segment != newest or size_bytes >= SEAL_SIZE_BYTES_MIN)
        ]  # fmt: skip
        return sorted(victims, key=lambda segment: live[segment] / max(sizes[segment], 1))[:VICTIMS_MAX]

    async def _chunks(self, job: Job) -> AsyncIterator[StoredChunk]:
        after = b""
        while page := await self._store.scan_chunks(after, PAGE_CHUNKS):
            await job.step()
            for chunk in page:
                yield chunk
            after = page[-1].chunk_id

    async def _rewrite(self, job: Job, segment: int, chunks: list[StoredChunk]) -> bool:
        """Move the live chunks out of a sealed segment and remove it; return whether it was removed."""
        try:
            for chunk in sorted(chunks, key=lambda one: one.offset, reverse=True):
                await job.step(job.pace_s(chunk.size_bytes, RATE_BYTES_PER_S_MAX))
                if self._store.reached_mark() and segment not in self._store.pinned_segments():
                    await self._store.truncate_segment(segment, chunk.offset + chunk.stored_bytes)
                await self._store.move_chunk(chunk.chunk_id, segment)
                job.status.items += 1
            if segment in self._store.pinned_segments():
                return False
            await self._store.remove_segment(segment)
        except DynafsError as error:
            job.note(error)
            return False
        job.status.mended += 1
        log.info("segment.removed", segment=segment, moved=len(chunks))
        return True
