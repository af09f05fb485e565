"""Names the bucket in the response for a lost quorum, since each bucket has its own R and W."""

from contextlib import suppress

from dynafs.core.files.name import check_bucket
from dynafs.errors import DynafsError, NameInvalid, QuorumError
from dynafs.http.recording.record import Subject


def with_bucket(error: DynafsError, subject: Subject) -> DynafsError:
    """Return an error as the client gets it. A copy or a move can fail in either of its buckets, and names both."""
    if not isinstance(error, QuorumError):
        return error
    buckets = []
    for name in dict.fromkeys((subject.source.partition("/")[0], subject.bucket)):
        with suppress(NameInvalid):
            buckets.append(check_bucket(name))
    return error.in_buckets(buckets) if buckets else error
