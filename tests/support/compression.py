"""Contents that compress well, and compaction of a single store."""

import random

from dynafs.background.compaction.job import Compactor
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.jobs.throttle import Throttle
from dynafs.system import SystemClock
from tests.support.waiting import until


def text(size_bytes: int, rng=random) -> bytes:
    """Return unique contents that zstd shrinks to less than a third."""
    return rng.randbytes(size_bytes).translate(b"acgt" * 64)


def compactor_of(store) -> Compactor:
    """Return a compactor whose job has been started."""
    clock = SystemClock()
    compactor = Compactor(store, JobRegistry(clock, Throttle(clock.monotonic_s)), 3600)
    compactor.job.start()
    return compactor


async def run_compaction(store):
    """Run the job once, and return its status."""
    job = compactor_of(store).job
    # The store asks for another run a few seconds after a write.
    store.watch_segments(lambda: None, 0)
    job.run_now()
    try:
        await until(lambda: job.status.runs or job.status.failures)
    finally:
        await job.close()
    return job.status
