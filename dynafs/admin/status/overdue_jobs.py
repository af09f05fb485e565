"""The problems of jobs that are far overdue (`jobs.overdue`)."""

from collections.abc import Iterator

from dynafs.admin.survey.node_health import Survey
from dynafs.api.operating.jobs import JobStatus
from dynafs.api.operating.status import Problem
from dynafs.cluster.jobs.expiring import EXPIRING_JOBS, run_command
from dynafs.config.sections import DAY_S
from dynafs.errors.counts import counted


def overdue_problems(survey: Survey) -> Iterator[Problem]:
    """Yield a warning for each such job."""
    for node, health in survey.healths.items():
        for job in health.jobs:
            if job.overdue_s and not health.is_failed and not (job.is_paused and job.name in EXPIRING_JOBS):
                text = f"the job {job.name} is overdue on {node}: no complete run for {_in_words(job.overdue_s)}"
                yield Problem("warning", text, _action(node, job))


def _action(node: str, job: JobStatus) -> str:
    if job.state == "busy":
        return f"leave {node} on until the job ends; `dynafs jobs --node {node}` shows its progress and any rate limit"
    return f"run {run_command(node, job.name)}, and leave {node} on until the job ends"


def _in_words(seconds: int) -> str:
    if seconds >= DAY_S:
        return counted(seconds // DAY_S, "day")
    return counted(seconds // 3600, "hour") if seconds >= 3600 else counted(seconds // 60, "minute")
