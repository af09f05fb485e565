"""What the segments of a node hold, as a step of a job."""

from dynafs.cluster.jobs.job import Job
from dynafs.local.ports import SegmentUsage, Store

#: Chunks counted at once. Writes of chunks wait for that long.
PAGE_CHUNKS = 256


async def count_chunks(store: Store, job: Job) -> None:
    """Let the store count its chunks. Only the first call after the index was opened reads it. Raises StoreError."""
    if await store.count_chunks(PAGE_CHUNKS):
        return
    job.progress.begin("chunks", store.estimated_rows("chunks"))
    is_counted = False
    while not is_counted:
        job.progress.advance(PAGE_CHUNKS)
        await job.step()
        is_counted = await store.count_chunks(PAGE_CHUNKS)
    job.progress.end()


async def segment_usage(store: Store, job: Job) -> list[SegmentUsage]:
    """Return the usage of all segments. Raises StoreError."""
    await count_chunks(store, job)
    return await store.segment_usage()
