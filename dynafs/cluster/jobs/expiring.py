"""The jobs that delete by age, which orders and advice treat with more care than others."""

EXPIRING_JOBS = ("lifecycle", "expiry")


def run_command(node: str, job: str) -> str:
    """Return the command that advice gives for another run of a job. Starting `lifecycle` would end all waits."""
    return f"`dynafs jobs --node {node} --{'resume' if job == 'lifecycle' else 'start'} {job}`"
