"""What the segments of a node hold, as a step of a job."""

from dynafs.jobs.job import Job
from dynafs.ports import Segments, SegmentUsage

#: Chunks counted at once. Writes of chunks wait for that long.
PAGE_CHUNKS = 256


async def segment_usage(store: Segments, job: Job) -> list[SegmentUsage]:
    """Return the usage of all segments. Only the first call after a start reads the index. Raises StoreError."""
    while not await store.count_chunks(PAGE_CHUNKS):
        await job.step()
    return await store.segment_usage()
