"""Running a job for a caller who waits for its result."""

import asyncio
from collections.abc import Callable

from dynafs.cluster.jobs.job import Job
from dynafs.errors import StoreFailed

POLL_S = 0.1


async def run_to_end(job: Job, on_poll: Callable[[], None] = lambda: None) -> None:
    """Request a run and wait for its end. Raises StoreFailed if it fails or is paused; a paused job stays paused."""
    status = job.status
    wanted = status.begun + 1
    if not status.is_paused:
        job.run_now()
    while status.runs + status.failures < wanted:
        check_not_paused(job)
        on_poll()
        await asyncio.sleep(POLL_S)
    if status.last_error:
        raise StoreFailed(f"the job {status.name} has failed: {status.last_error}")


def check_not_paused(job: Job) -> None:
    """Raise StoreFailed if waiting for a job would be in vain."""
    name = job.status.name
    if job.status.is_paused:
        raise StoreFailed(f"the job {name} is paused; run `dynafs jobs --start {name}` on that node")
    if job.status.state == "paused":
        raise StoreFailed(f"the node holds the job {name} back for now; see `dynafs status`")
