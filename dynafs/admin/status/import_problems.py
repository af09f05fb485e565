"""The problems of a store that comes from MinIO's volume."""

from collections.abc import Iterator

from dynafs.api.operating.status import Problem
from dynafs.cluster.membership.self_status import SelfStatus

#: Buckets that a problem names.
NAMED_MAX = 50


def import_problems(status: SelfStatus) -> Iterator[Problem]:
    """Yield what a node knows about an import that is under way, or that release 1.1.0 has made."""
    if progress := status.import_progress:
        yield Problem(
            "unavailable", f"this node is {progress}", "wait: S3 answers 503 until then, and starts by itself"
        )
    if exposed := status.exposed_buckets:
        more = f" and {len(exposed) - NAMED_MAX} more" if len(exposed) > NAMED_MAX else ""
        names = ", ".join(exposed[:NAMED_MAX]) + more
        yield Problem(
            "warning",
            f"the policies of these imported buckets may allow more without a key than they did in MinIO: {names}",
            "upgrade all nodes and bring them up; the buckets then get MinIO's rules by themselves",
        )
    if status.needs_import_audit:
        yield Problem(
            "warning",
            "release 1.1.0 has imported this store, and may have missed or misordered versions; "
            "`dynafs minio remove --dry-run` compares it with MinIO's files",
            "keep MinIO's files, and run `dynafs minio remove --dry-run` on the machine that has them",
        )
