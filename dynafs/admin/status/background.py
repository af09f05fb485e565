"""Which jobs the status shows: those that copy data or have old copies to free, and all that take long."""

from collections.abc import Iterator

from dynafs.admin.survey.node_health import Survey
from dynafs.api.operating.jobs import JobStatus, RunningTransfer
from dynafs.api.operating.status import BackgroundWork

#: Jobs that copy no data, and are shown from their start.
LONG_JOBS = ("scrub", "census", "compaction")
#: Other jobs are shown once they have run for this long. Most of their runs end within moments.
SHOWN_AFTER_MS = 10_000


def background_work(survey: Survey) -> Iterator[BackgroundWork]:
    """Yield the jobs of all nodes that answer."""
    for node, health in survey.healths.items():
        report = survey.reports[node]
        shown: dict[str, RunningTransfer | None] = {one.job: one for one in report.transfers}
        if report.is_refilling and not (shown or health.is_failed):
            shown["refill"] = None
        for job in health.jobs:
            if _takes_long(job, report.status.wall_ms):
                shown.setdefault(job.name, _progress_of(job))
        for name in dict.fromkeys([*shown, *report.freeing, *report.status.old_copies.sought_by]):
            yield BackgroundWork(node, name, shown.get(name), report.freeing.get(name, 0))


def _takes_long(job: JobStatus, now_ms: int) -> bool:
    if job.state != "busy":
        return False
    # A checkpoint changes the room: it takes space before it frees that of the previous one.
    if job.name in LONG_JOBS or job.name == "checkpoint":
        return True
    return job.began_unix_ms is not None and now_ms - job.began_unix_ms >= SHOWN_AFTER_MS


def _progress_of(job: JobStatus) -> RunningTransfer | None:
    if job.progress is None:
        return None
    return RunningTransfer(job.name, job.phase, job.progress, job.left_s, job.bytes_per_s, job.is_paused)
