"""The scrub: a node reads and verifies every chunk it stores, to find corruption while good copies exist.

Problem: a flipped bit in a chunk that is never read goes unnoticed, and the other copies may decay in the meantime.

Rule: all chunks are read in the order of their ids and verified against them, at the pace that finishes one pass in
`scrub_period_s`, but at least at `RATE_BYTES_PER_S_MIN`, and faster when an operator started the scrub. The store
quarantines a corrupt chunk, and a good copy from another owner replaces it at once. The position is durable, so a
restart continues there. Each run begins with the chunks that are still in quarantine.

Tested in the simulator: bits flip at random, and all copies must be good again before any read.
"""

from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.errors import ChunkCorrupt, ChunkMissing, DynafsError
from dynafs.healing.segment_usage import segment_usage
from dynafs.jobs.job import Job, JobRegistry
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Store

log = get_logger()

POSITION_FACT = "scrub_position"
#: Chunks per page of the index.
PAGE_CHUNKS = 256
#: Slowest pace. A small store is read quickly instead of a little all the time.
RATE_BYTES_PER_S_MIN = 1 << 20
#: Slowest pace when an operator started the scrub: fast enough to watch, a fraction of what disks and hashing can do.
RATE_ASKED_FOR_BYTES_PER_S_MIN = 64 << 20
#: Bytes read between two saves of the position.
POSITION_EVERY_BYTES = 256 << 20


class Scrubber:
    """Scrubs one node's chunks."""

    def __init__(self, store: Store, chunks: ReplicatedChunks, jobs: JobRegistry, period_s: float) -> None:
        self._store, self._chunks, self._period_s = store, chunks, period_s
        self.job = jobs.add("scrub", self._scrub, period_s / 100, RATE_BYTES_PER_S_MIN)

    async def _scrub(self, job: Job) -> None:
        await self.retry_quarantined(job)
        # Plain sizes set the pace: decompressing and hashing take their time, however little is read.
        total_bytes = sum(one.stored_bytes + one.saved_bytes for one in await segment_usage(self._store, job))
        after, unsaved_bytes = self._store.fact(POSITION_FACT) or b"", 0
        while True:
            page = await self._store.scan_chunks(after, PAGE_CHUNKS)
            for chunk in page:
                await job.step(job.pace_s(chunk.size_bytes, self._rate(job, total_bytes)))
                await self._check(job, chunk.chunk_id)
                unsaved_bytes += chunk.size_bytes
            if len(page) < PAGE_CHUNKS:
                break
            after = page[-1].chunk_id
            if unsaved_bytes >= POSITION_EVERY_BYTES:
                await self._store.put_fact(POSITION_FACT, after)
                unsaved_bytes = 0
        if self._store.fact(POSITION_FACT):
            await self._store.put_fact(POSITION_FACT, b"")

    async def retry_quarantined(self, job: Job) -> None:
        """Replace the chunks and fragments that are in quarantine, on behalf of a job."""
        after = b""
        while page := self._store.scan_quarantine(after, PAGE_CHUNKS):
            for chunk_id in page:
                await job.step()
                await self._rebuild(job, chunk_id)
            after = page[-1]

    def _rate(self, job: Job, total_bytes: int) -> int:
        least = RATE_ASKED_FOR_BYTES_PER_S_MIN if job.is_requested else RATE_BYTES_PER_S_MIN
        return max(least, int(total_bytes / self._period_s))

    async def _check(self, job: Job, chunk_id: bytes) -> None:
        job.status.items += 1
        try:
            await self._store.read_chunk(chunk_id)
        except ChunkCorrupt:
            await self._rebuild(job, chunk_id)
        except ChunkMissing:
            return  # Removed since the page was read.
        except DynafsError as error:
            job.note(error)

    async def _rebuild(self, job: Job, chunk_id: bytes) -> None:
        """Replace a corrupt chunk by a good copy: that of another owner, or its own if the error was transient."""
        reference = self._store.reference_of(chunk_id)
        if reference is None:
            return
        try:
            body = await self._chunks.read_without_repair(chunk_id)
            await self._store.put_chunk(
                chunk_id, reference.upload_id, reference.key, body, is_verified=True, keeps_release=True
            )
        except DynafsError as error:
            job.note(error)
            return
        job.status.mended += 1
        metrics.chunks_repaired.inc()
        log.info("chunk.repaired", chunk=chunk_id.hex(), node="here")
