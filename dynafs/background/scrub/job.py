"""The scrub: a node reads and verifies every chunk it stores, to find corruption while good copies exist.

Problem: a flipped bit in a chunk that is never read goes unnoticed, and the other copies may decay in the meantime.

Rule: a "pass" reads all chunks in the order of the disk (`disk_order`) and verifies them against their ids. The store
quarantines a corrupt chunk, and a good copy from another owner replaces it at once. Each run begins with the chunks
that are still in quarantine.

The pace is chosen as follows:
- A pass is planned to take just under a quarter of `scrub_period_s`. The job then rests up to three times as long, so
  that an idle disk can spin down. With a period of 40 days, it reads for 9 days and rests for 27.
- The pace is at least `RATE_BYTES_PER_S_MIN`. The minimum is higher if an operator started the scrub.
- A pass may lag behind its plan, as on a node that is off at night. Each tenth of the period of lag doubles the pace.

Tested in the simulator: bits flip at random, and all copies must be good again before any read.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, nullcontext
from typing import NamedTuple

import msgspec

from dynafs.background.compaction.segment_usage import segment_usage
from dynafs.background.garbage_collection.accepted_losses import is_accepted
from dynafs.background.repair.disk_order import DiskOrder
from dynafs.cluster.coordinator.chunks import ReplicatedChunks
from dynafs.cluster.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.errors import ChunkCorrupt, ChunkMissing, DynafsError
from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import Store, StoredChunk

log = get_logger()

#: Limits of what is read in one go. Clients of the same disk wait for it.
PAGE_CHUNKS = 256
BATCH_BYTES_MAX = 4 << 20
#: Slowest pace. A small store is read quickly instead of a little all the time.
RATE_BYTES_PER_S_MIN = 4 << 20
#: The part of the time in which a node scrubs.
BUSY_SHARE = 0.25
#: Slowest pace when an operator started the scrub: fast enough to watch, a fraction of what disks and hashing can do.
RATE_ASKED_FOR_BYTES_PER_S_MIN = 64 << 20
#: Passes begin at most this part of the period apart, so that one that is a little slower still ends in time.
CYCLE_SHARE = 0.9
#: The lag that doubles the pace, as a part of the period.
DOUBLING_SHARE = 0.1
#: How often the pace can double.
DOUBLINGS_MAX = 6


class Cursor(NamedTuple):
    """The saved position of a pass. Chunks are stored in numbered files, the segments.

    last: the segment and offset of the last chunk that was read.
    open_ends: {segment that could still grow: its size when the chunks were listed}. Compaction may since have moved
    unread chunks beyond that size.
    after_id: all chunks up to this id are done. A pass goes by id if a full disk has no room for the sorted list.
    """

    last: tuple[int, int] = (0, 0)
    open_ends: Mapping[int, int] = {}
    after_id: bytes = b""

    def is_due(self, chunk: StoredChunk) -> bool:
        """Return whether the pass may not have read a chunk yet."""
        end = self.open_ends.get(chunk.segment)
        return (chunk.segment, chunk.offset) > self.last or (end is not None and chunk.offset >= end)


class Scrubber:
    """Scrubs one node's chunks."""

    def __init__(self, store: Store, chunks: ReplicatedChunks, jobs: JobRegistry, period_s: float) -> None:
        self._store = store
        self._chunks = chunks
        self._period_s = period_s
        self._cycle_s = CYCLE_SHARE * period_s
        # The interval is short, because each pass sets the actual rest after it (`job.rest`).
        self.job = jobs.add(
            "scrub", self._scrub, period_s / 100, RATE_BYTES_PER_S_MIN, within_s=period_s, promised_s=period_s
        )
        #: the uncompressed size of all chunks
        self._total_bytes = 0
        #: the uncompressed size of those that the pass is known to have read
        self._done_bytes = 0

    async def _scrub(self, job: Job) -> None:
        """Run or resume one pass over all chunks, and schedule the rest period after it."""
        # A pass that began late has that much less time left. This affects only its work budget, not `job.schedule`.
        job.backdate(job.schedule.delay_s)
        await self.retry_quarantined(job)
        usages = await segment_usage(self._store, job)
        cursor = _cursor(job)
        # Uncompressed sizes set the pace: decompressing and hashing take their time, however little is read.
        self._total_bytes = sum(usage.stored_bytes + usage.saved_bytes for usage in usages)
        self._done_bytes = 0
        open_ends = {usage.number: usage.size_bytes for usage in usages if usage.is_open}
        # Segments that begin during the listing are only partly in it, so the cursor stays before them.
        last_segment = max((usage.number for usage in usages), default=0)
        cursor_limit = (last_segment + 1, 0)
        with closing(DiskOrder(job, self._store)) as order:
            cursor = await self._list_chunks(job, order, cursor)
            # `order.size_bytes` covers all chunks that were due, including any that `_list_chunks` has just verified.
            job.progress.begin("chunks", order.size_bytes - self._done_bytes)
            read_in_earlier_runs_bytes = max(self._total_bytes - order.size_bytes, 0)
            self._done_bytes += read_in_earlier_runs_bytes
            await self._check_listed(job, order, cursor, open_ends, cursor_limit)
        # A pass that clients have slowed down, or that has left damage behind, must not delay the next one.
        took_s = job.schedule.pass_s
        job.rest(0.0 if job.has_error else min(took_s / BUSY_SHARE, self._cycle_s) - took_s)

    async def _list_chunks(self, job: Job, order: DiskOrder, cursor: Cursor) -> Cursor:
        """Fill `order` with the chunks that the pass has yet to read, and return the updated cursor.

        A full disk may have no room for the list. `collect` then yields the chunks that do not fit, and they are
        verified at once, with `Cursor.after_id` as the position. Otherwise it yields nothing.
        """
        async for overflow in order.collect(cursor.is_due, cursor.after_id):
            cursor = cursor._replace(after_id=order.yielded_until or cursor.after_id)
            for batch in _batches(job, overflow):
                await job.save_position(msgspec.msgpack.encode(cursor))
                await self._check_batch(job, batch)
        return cursor

    async def _check_listed(
        self, job: Job, order: DiskOrder, cursor: Cursor, open_ends: Mapping[int, int], cursor_limit: tuple[int, int]
    ) -> None:
        """Verify the listed chunks in the order of the disk, with `Cursor.last` as the position.

        cursor, cursor_limit: only positions between these two are saved.
        open_ends: saved with each position; see `Cursor`.
        """
        while page := await order.take(PAGE_CHUNKS):
            for batch in _batches(job, page):
                await self._check_batch(job, batch)
                last = (batch[-1].segment, batch[-1].offset)
                if cursor.last < last < cursor_limit:
                    await job.save_position(msgspec.msgpack.encode(Cursor(last, open_ends, cursor.after_id)))

    async def _check_batch(self, job: Job, batch: Sequence[StoredChunk]) -> None:
        """Verify neighbouring chunks at the current pace, and read each suspect again by itself."""
        size_bytes = sum(chunk.size_bytes for chunk in batch)
        await job.step(job.pace_s(size_bytes, self._rate(job)))
        for chunk_id in await self._store.check_chunks(batch):
            await self._check(job, chunk_id)
        self._done_bytes += size_bytes
        job.status.items += len(batch)
        job.progress.advance(size_bytes)

    async def retry_quarantined(self, job: Job) -> None:
        """Replace the chunks and fragments that are in quarantine, on behalf of a job."""
        after = b""
        while page := self._store.scan_quarantine(after, PAGE_CHUNKS):
            for chunk_id in page:
                await job.step()
                await self._rebuild(job, chunk_id)
                # Repairs are exempt from the node's budget for routine work.
                job.note_repair()
            after = page[-1]

    def _rate(self, job: Job) -> int:
        """Return the current pace in bytes per second."""
        planned = max(RATE_BYTES_PER_S_MIN, self._total_bytes / (BUSY_SHARE * self._cycle_s))
        rate = math.ceil(planned * self._speedup(job, planned))
        if job.is_requested:
            rate = max(rate, RATE_ASKED_FOR_BYTES_PER_S_MIN)
        return min(rate, UNLIMITED)

    def _speedup(self, job: Job, planned_bytes_per_s: float) -> float:
        """Return the factor by which to exceed the planned pace, which grows with the lag of the pass."""
        # `delay_s` is how late the pass began, and `pass_s` is the time since it began.
        lag_s = job.schedule.delay_s + job.schedule.pass_s - self._done_bytes / planned_bytes_per_s
        doublings = min(max(lag_s, 0.0) / (DOUBLING_SHARE * self._period_s), DOUBLINGS_MAX)
        # Rounded, so that a pass that is on time shows a steady limit.
        return round(math.pow(2, doublings), 1)

    async def _check(self, job: Job, chunk_id: bytes) -> None:
        """Read a chunk by its id, in case compaction has moved it, and repair it if it is corrupt."""
        try:
            await self._store.read_chunk(chunk_id)
        except ChunkCorrupt:
            await self._rebuild(job, chunk_id)
            job.note_repair()
        except ChunkMissing:
            return  # Removed since the page was read.
        except DynafsError as error:
            job.note(error)

    async def _rebuild(self, job: Job, chunk_id: bytes) -> None:
        """Replace a corrupt chunk by a good copy: that of another owner, or its own if the error was transient."""
        # A chunk is stored with a reference, which names an upload that uses it. Any of its references will do.
        reference = next(iter(await self._store.references_to([chunk_id], 1)), None)
        if reference is None:
            return
        use = chunk_id, reference.upload_id, reference.key
        # The chunks of deleted objects stay in quarantine until they are collected.
        reporting = nullcontext() if reference.is_released else self._chunks.reporting_loss(*use)
        try:
            with reporting:
                body = await self._chunks.read_without_repair(chunk_id)
            await self._store.put_chunk(
                chunk_id, reference.upload_id, reference.key, body, is_verified=True, keeps_release=True
            )
        except DynafsError as error:
            # A loss that an operator has accepted is no longer an error of the job.
            if not is_accepted(self._store, reference.upload_id):
                job.note(error)
            return
        job.status.mended += 1
        metrics.chunks_repaired.inc()
        log.info("chunk.repaired", chunk=chunk_id.hex(), node="here")


def _cursor(job: Job) -> Cursor:
    try:
        return msgspec.msgpack.decode(job.position, type=Cursor)
    except msgspec.DecodeError:  # empty, or damaged
        return Cursor()


def _batches(job: Job, chunks: Sequence[StoredChunk]) -> Iterator[Sequence[StoredChunk]]:
    """Yield neighbours to read in one go, about a second's worth at most."""
    start = 0
    size_bytes = 0
    for end, chunk in enumerate(chunks, 1):
        size_bytes += chunk.size_bytes
        if end == len(chunks) or size_bytes >= min(BATCH_BYTES_MAX, job.status.bytes_per_s_max or 0):
            yield chunks[start:end]
            start = end
            size_bytes = 0
