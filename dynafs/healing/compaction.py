"""Compaction: rewrites segments that are mostly dead or that compress well, and removes the old files.

Rule: a segment with less than half of its bytes live is closed. Its live chunks are read, verified, appended to a
segment for moved chunks, synced, read back and only then indexed, a batch at a time. The old file is removed once no
durable index entry points to it. A corrupt copy stays where it is, and its segment with it, until a good copy has
replaced it.

With compression, chunks are compressed as they move, and a segment is also rewritten if a sample shows that this saves
a quarter of it. The open segment is included once no new chunk arrives. What it held joins the other moved chunks, so
pauses leave no small files behind, and nothing is compressed twice.

Above the soft mark, space matters more than write amplification: the emptiest segments are rewritten even if they are
mostly live. Chunks then move from the end of a segment, which is truncated behind them, so that the room for one chunk
is enough. Above the hard mark the index is compacted as well, because it contains the small files.

A conversion is meant to save space, but may leave a segment mostly live. So compaction owes it the bytes that it has
dropped, and rewrites the emptiest segments until as many are freed.

The store keeps count of what each segment holds, so a run reads only the segments that it samples or rewrites.

Alternatives: compressing during a PUT would double its processor time at every owner.

Tested by power cuts at every operation (tests/storage/test_crash_points.py) and in the simulator.
"""

import asyncio
from collections.abc import Awaitable

from dynafs.errors import DynafsError
from dynafs.files.name import SYSTEM_PATH_SIZE_BYTES_MAX
from dynafs.healing.segment_usage import count_chunks, segment_usage
from dynafs.jobs.job import Job, JobRegistry
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import LiveChunks, SegmentUsage, Store, StoredChunk
from dynafs.wire.segments import ENTRY_HEADER_SIZE_BYTES

log = get_logger()

#: Chunks that are looked up in the index, or moved, at once.
PAGE_CHUNKS = 256
#: Plain bytes that are moved with one sync. Writes of new chunks wait for it.
BATCH_BYTES_MAX = 4 << 20
#: Smallest open segment that is closed early to be rewritten.
CLOSE_SIZE_BYTES_MIN = 1 << 20
#: Segments that are judged before other tasks get their turn.
PAGE_SEGMENTS = 1024
#: Fastest rewriting: a fraction of what disks and hashing can do.
RATE_BYTES_PER_S_MAX = 64 << 20
#: Dead share from which a segment is rewritten above the soft mark, and for a conversion.
URGENT_DEAD_SHARE, OWED_DEAD_SHARE = 0.02, 0.05
#: Bytes that a conversion has dropped and that are not freed yet.
OWED_FACT = "compaction_owed"
#: Share of a segment that compression must save to be worth a rewrite.
SAVING_SHARE_MIN = 0.25
#: Time after which compression continues in a new run, so that dead space does not wait for days behind old data.
COMPRESSION_TURN_S = 60.0
#: The index does not record the size of an entry's key. Assuming the largest keeps a live segment from looking dead.
OVERHEAD_BYTES_MAX = ENTRY_HEADER_SIZE_BYTES + SYSTEM_PATH_SIZE_BYTES_MAX
#: Longest time from a start to the first run, which measures the dead bytes.
FIRST_RUN_S = 60.0


class Compactor:
    """Frees the dead space in one node's segments, and compresses their chunks."""

    def __init__(self, store: Store, jobs: JobRegistry, interval_s: float) -> None:
        self._store = store
        self.job = jobs.add(
            "compaction", self._compact, interval_s, RATE_BYTES_PER_S_MAX, within_s=interval_s, frees_space=True
        )
        self._owed_bytes = int.from_bytes(store.fact(OWED_FACT) or b"")
        self.job.run_soon(0 if self._owed_bytes else FIRST_RUN_S)
        #: of all segments as of the latest run, None before the first
        self.dead_bytes: int | None = None
        #: {segment: its live chunks} when it looked mostly dead only because their keys are long
        self._mostly_live: dict[int, int] = {}
        if store.is_compressing:
            store.watch_segments(self.job.run_soon, CLOSE_SIZE_BYTES_MIN)

    async def free_soon(self, size_bytes: int) -> None:
        """Free this much that has just become dead, even in segments that are mostly live. Raises StoreError."""
        self.job.run_soon()
        await self._add_owed(size_bytes)

    async def _add_owed(self, size_bytes: int) -> None:
        self._owed_bytes += size_bytes
        await self._store.put_fact(OWED_FACT, self._owed_bytes.to_bytes(8))

    async def _compact(self, job: Job) -> None:
        owed_bytes = self._owed_bytes
        # Once for both choices, or more dead bytes could be freed than were counted.
        usages = await segment_usage(self._store, job)
        wasteful, promising = await self._choose(job, usages)
        owed = self._choose_owed(usages, owed_bytes) if owed_bytes else {}
        wasteful = [*owed.values(), *(usage for usage in wasteful if usage.number not in owed)]
        for usage in wasteful:
            if usage.is_open:
                # Before any chunk is moved into it.
                await self._store.close_segment(usage.number)
        removed = set[int]()
        job.progress.begin("segments", len(wasteful))
        for usage in wasteful:
            if await _noting(job, self._reclaim(job, usage, is_owed=usage.number in owed)):
                removed.add(usage.number)
            job.progress.advance(1)
        job.progress.end()
        if self._store.reached_mark() in ("hard", "reserve"):
            start: bytes | None = b""
            while start is not None:
                await job.step()
                start = await self._store.compact_records(start)
        if owed_bytes and removed.issuperset(owed):
            await self._add_owed(-owed_bytes)
        await self._compress_some(job, [usage for usage in promising if usage.number not in removed])

    async def _compress_some(self, job: Job, promising: list[SegmentUsage]) -> None:
        """Work through these segments for one turn, and request another run for the rest."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + COMPRESSION_TURN_S
        job.progress.begin("segments", len(promising))
        for usage in promising:
            if self._store.reached_mark() == "reserve":
                return
            if await _noting(job, self._compress(job, usage)) and loop.time() > until_s:
                job.run_soon()
                return
            job.progress.advance(1)

    async def _choose(self, job: Job, usages: list[SegmentUsage]) -> tuple[list[SegmentUsage], list[SegmentUsage]]:
        """Return the segments with dead space to free, the emptiest first, and those that may compress well."""
        wasteful, promising, dead_bytes = [], [], 0
        is_urgent = bool(self._store.reached_mark())
        for count, usage in enumerate(usages, 1):
            dead_bytes += _dead_bytes(usage)
            if not usage.is_open or usage.size_bytes >= CLOSE_SIZE_BYTES_MIN:
                if self._looks_mostly_dead(usage) or (is_urgent and _has_dead_space(usage)):
                    wasteful.append(usage)
                if self._store.is_compressing and _may_compress(usage) and (job.is_requested or not usage.is_busy):
                    promising.append(usage)
            if count % PAGE_SEGMENTS == 0:
                await asyncio.sleep(0)
        self._note_dead(dead_bytes)
        pinned = self._store.pinned_segments() if wasteful or promising else set()
        wasteful.sort(key=_live_share)
        wasteful, promising = ([one for one in some if one.number not in pinned] for some in (wasteful, promising))
        return wasteful, promising

    def _choose_owed(self, usages: list[SegmentUsage], size_bytes: int) -> dict[int, SegmentUsage]:
        """Return {number: usage} of the emptiest segments that free this much, as far as they are worth a rewrite."""
        pinned, chosen = self._store.pinned_segments(), {}
        worthwhile = (one for one in usages if _dead_bytes(one) > OWED_DEAD_SHARE * one.size_bytes)
        for usage in sorted(worthwhile, key=_live_share):
            if size_bytes > 0 and usage.number not in pinned:
                chosen[usage.number] = usage
                size_bytes -= usage.size_bytes - usage.stored_bytes
        return chosen

    def _looks_mostly_dead(self, usage: SegmentUsage) -> bool:
        live_bytes_min = usage.stored_bytes + usage.chunks * ENTRY_HEADER_SIZE_BYTES
        return 2 * live_bytes_min <= usage.size_bytes and self._mostly_live.get(usage.number) != usage.chunks

    def _note_dead(self, size_bytes: int) -> None:
        self.dead_bytes = size_bytes
        metrics.dead_bytes.set(size_bytes)

    async def _reclaim(self, job: Job, usage: SegmentUsage, *, is_owed: bool) -> bool:
        """Rewrite a segment if its entries confirm that this frees enough; return whether it was removed."""
        live = await self._live_chunks(job, usage.number)
        is_needed = is_owed or (self._store.reached_mark() and _has_dead_space(usage))
        if 2 * live.size_bytes > usage.size_bytes and not is_needed:
            self._mostly_live[usage.number] = len(live.chunks)
            return False
        return await self._rewrite(job, usage, live.chunks)

    async def _compress(self, job: Job, usage: SegmentUsage) -> bool:
        """Sample a segment, and rewrite it if that is worth it; return whether it is settled."""
        await job.step()
        saving_bytes = usage.saving_bytes
        if usage.sampled_bytes < usage.size_bytes:
            saving_bytes = await self._store.sample_segment(usage.number, usage.size_bytes)
        if saving_bytes < SAVING_SHARE_MIN * usage.size_bytes:
            return True
        if await self._store.is_segment_shared(usage.number):
            # The backup keeps the old file, so the disk would hold both forms.
            return False
        return await self._rewrite(job, usage, (await self._live_chunks(job, usage.number)).chunks)

    async def _live_chunks(self, job: Job, segment: int) -> LiveChunks:
        """Close a segment and return its live chunks: by its headers, or by the whole index if those are damaged."""
        await job.step()
        # Like any write, this reopens an index that has failed. Later, that would void the list.
        await self._store.close_segment(segment)
        await count_chunks(self._store, job)
        if (live := await self._store.live_chunks(segment)) is not None:
            return live
        chunks, after = list[StoredChunk](), b""
        while page := await self._store.scan_chunks(after, PAGE_CHUNKS):
            await job.step()
            chunks += [chunk for chunk in page if chunk.segment == segment]
            after = page[-1].chunk_id
        return LiveChunks(chunks, sum(chunk.stored_bytes + ENTRY_HEADER_SIZE_BYTES for chunk in chunks))

    async def _rewrite(self, job: Job, usage: SegmentUsage, chunks: list[StoredChunk]) -> bool:
        """Move the live chunks out of a closed segment and remove it; return whether it was removed."""
        segment, left = usage.number, sorted(chunks, key=lambda one: one.offset)
        assert all(one.segment == segment for one in left), (
            "the offsets of another segment would decide what is cut off"
        )
        while left:
            space = self._store.space()
            is_tight = space is None or space.writable_bytes < 4 * BATCH_BYTES_MAX
            if (is_tight or self._store.reached_mark()) and segment not in self._store.pinned_segments():
                await self._store.truncate_segment(segment, left[-1].offset + left[-1].stored_bytes)
            batch = _take_batch(left, 0 if is_tight else BATCH_BYTES_MAX)
            await self._store.move_chunks([chunk.chunk_id for chunk in batch], segment)
            job.status.items += len(batch)
            await job.step(job.pace_s(sum(chunk.stored_bytes for chunk in batch), RATE_BYTES_PER_S_MAX))
        if segment in self._store.pinned_segments():
            return False
        await self._store.remove_segment(segment)
        self._mostly_live.pop(segment, None)
        self._note_dead((self.dead_bytes or 0) - _dead_bytes(usage))
        job.status.mended += 1
        log.info("segment.removed", segment=segment, moved=len(chunks))
        return True


async def _noting(job: Job, work: Awaitable[bool]) -> bool:
    """Return the result of the work on one segment, False if it fails: the others may still succeed."""
    try:
        return await work
    except DynafsError as error:
        job.note(error)
        return False


def _dead_bytes(usage: SegmentUsage) -> int:
    """Return how much of a segment is dead for certain."""
    return max(usage.size_bytes - usage.stored_bytes - usage.chunks * OVERHEAD_BYTES_MAX, 0)


def _live_share(usage: SegmentUsage) -> float:
    return usage.stored_bytes / max(usage.size_bytes, 1)


def _has_dead_space(usage: SegmentUsage) -> bool:
    return _dead_bytes(usage) >= URGENT_DEAD_SHARE * usage.size_bytes


def _may_compress(usage: SegmentUsage) -> bool:
    """Return whether a segment could save enough if all that has not been sampled were to vanish."""
    saving_bytes_max = min(usage.saving_bytes + usage.size_bytes - usage.sampled_bytes, usage.uncompressed_bytes)
    return saving_bytes_max >= SAVING_SHARE_MIN * usage.size_bytes > 0


def _take_batch(chunks: list[StoredChunk], size_bytes_max: int) -> list[StoredChunk]:
    """Take chunks from the end of a list, at least one, and return them in their order."""
    batch = [chunks.pop()]
    size_bytes = batch[0].size_bytes
    while chunks and len(batch) < PAGE_CHUNKS and (size_bytes := size_bytes + chunks[-1].size_bytes) <= size_bytes_max:
        batch.append(chunks.pop())
    return batch[::-1]
