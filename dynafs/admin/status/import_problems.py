"""The problem of a store that is still importing MinIO's volume."""

from dynafs.api.operating.status import Problem


def import_problems(progress: str) -> list[Problem]:
    """Return the problem of the node that carries the import out, given how far it has got."""
    if not progress:
        return []
    return [Problem("unavailable", f"this node is {progress}", "wait: S3 answers 503 until then, and starts by itself")]
