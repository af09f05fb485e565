"""What the segments of a node hold, as a step of a job."""

from dynafs.jobs.job import Job
from dynafs.ports import Segments, SegmentUsage

#: Chunks counted at once. Writes of chunks wait for that long.
PAGE_CHUNKS = 256


async def count_chunks(store: Segments, job: Job) -> None:
    """Let the store count its chunks. Only the first call after the index was opened reads it. Raises StoreError."""
    while not await store.count_chunks(PAGE_CHUNKS):
        await job.step()


async def segment_usage(store: Segments, job: Job) -> list[SegmentUsage]:
    """Return the usage of all segments. Raises StoreError."""
    await count_chunks(store, job)
    return await store.segment_usage()
