"""How far a transfer is, in words."""

from dynafs.api.operating.jobs import JobStatus, RunningTransfer
from dynafs.cli.output import human_size


def progress_in_words(one: JobStatus | RunningTransfer) -> str:
    """Return something like "41% of the chunks, 80.0 MiB/s, about 3 min left"."""
    phase = "replicas" if one.phase == "copies" else one.phase
    parts = [f"{int(100 * (one.progress or 0))}% of the {phase}"]
    if one.is_paused:
        return f"{parts[0]}, paused"
    if one.bytes_per_s:
        parts.append(f"{human_size(one.bytes_per_s)}/s")
    if one.left_s is not None:
        parts.append(f"about {duration_in_words(one.left_s)} left")
    return ", ".join(parts)


def duration_in_words(seconds: int) -> str:
    """Return something like "2 h 5 min"."""
    if seconds < 100:
        return f"{seconds} s"
    hours, minutes = divmod(round(seconds / 60), 60)
    return f"{hours} h {minutes} min" if hours else f"{minutes} min"
