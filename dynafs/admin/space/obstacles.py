"""Why deleted data is not being freed, in the words of the node that is the cause."""

from dynafs.cluster.jobs.expiring import run_command
from dynafs.cluster.jobs.job import JobRegistry
from dynafs.cluster.membership.cluster import Cluster


def stop_of(cluster: Cluster, *, has_lost_writes: bool, is_complete: bool) -> str:
    """Return why this node refuses the scans that all collectors need, empty if it does not."""
    me = cluster.me
    if me not in cluster.view.required:
        return ""
    if has_lost_writes:
        return f"{me} has lost writes; garbage collection is stopped until they are back or their loss is accepted"
    if not is_complete or me in cluster.view.away:
        return f"{me} is resyncing; garbage collection is stopped until that ends"
    return ""


def obstacle_of(me: str, jobs: JobRegistry, collection_error: str) -> str:
    """Return why this node does not free its own deleted data, empty if it does."""
    for name in ("collection", "compaction"):
        status = jobs.status(name)
        if status.is_paused:
            return f"the job {name} is paused on {me}; {run_command(me, name)} resumes it"
        if status.state == "paused":
            return f"{me} holds the job {name} back until it has returned to the ring"
    if collection_error:
        return f"the last collection on {me} failed ({collection_error}); `dynafs space reclaim` retries now"
    return ""
