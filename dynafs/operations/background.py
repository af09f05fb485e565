"""Which running jobs the status shows: those that copy data, and all that take long."""

from collections.abc import Iterator

from dynafs.api.operating.jobs import JobStatus, RunningTransfer
from dynafs.api.operating.status import BackgroundWork
from dynafs.operations.node_health import Survey

#: Jobs that copy no data, and are shown from their start.
LONG_JOBS = ("scrub", "census", "compaction")
#: Other jobs are shown once they have run for this long. Most of their runs end within moments.
SHOWN_AFTER_MS = 10_000


def background_work(survey: Survey) -> Iterator[BackgroundWork]:
    """Yield the jobs of all nodes that answer."""
    for node, health in survey.healths.items():
        report = survey.reports[node]
        transfers = {one.job: one for one in report.transfers}
        yield from (BackgroundWork(node, job, one) for job, one in transfers.items())
        shown = set(transfers)
        if report.is_refilling and not (transfers or health.is_failed):
            shown.add("refill")
            yield BackgroundWork(node, "refill", None)
        for job in health.jobs:
            if job.name not in shown and _takes_long(job, report.status.wall_ms):
                yield BackgroundWork(node, job.name, _progress_of(job))


def _takes_long(job: JobStatus, now_ms: int) -> bool:
    if job.state != "busy":
        return False
    return job.name in LONG_JOBS or (job.began_unix_ms is not None and now_ms - job.began_unix_ms >= SHOWN_AFTER_MS)


def _progress_of(job: JobStatus) -> RunningTransfer | None:
    if job.progress is None:
        return None
    return RunningTransfer(job.name, job.phase, job.progress, job.left_s, job.bytes_per_s, job.is_paused)
