"""Early responses: like Amazon, a slow copy or completion sends 200 and spaces, then its result or an Error document.

The id of a new version is decided by its commit, so an early response cannot have it, nor the 412 of a condition.
"""

from collections.abc import Mapping

from dynafs.errors import DynafsError
from dynafs.http.pipeline.request import EarlyResponse
from dynafs.http.s3.call import S3Call, copy_source_in
from dynafs.http.s3.documents import PROLOG
from dynafs.services import Services

#: Only for these do clients look for an error in the body of a 200.
EARLY_OPERATIONS = frozenset({"CompleteMultipartUpload", "CopyObject", "UploadPartCopy"})


async def early_response(services: Services, call: S3Call) -> EarlyResponse | None:
    """Return the early response to a request; None if interim responses serve its client better."""
    needs_head = "If-Match" in call.headers or "If-None-Match" in call.headers or await _has_versions(services, call)
    # Interim responses restart botocore's read timeout, but not the header timeout of Go's clients.
    if needs_head and "botocore/" in call.headers.get("User-Agent", "").lower():
        return None
    return EarlyResponse({"Content-Type": "application/xml"}, PROLOG.encode(), is_last_resort=needs_head)


def report_early(call: S3Call, encryption: Mapping[str, str]) -> None:
    """Set the headers by which an early response reports the encryption of the result."""
    call.request.early_fields = encryption


async def _has_versions(services: Services, call: S3Call) -> bool:
    """Return whether the response may have a version id."""
    try:
        buckets = [call.bucket]
        if "X-Amz-Copy-Source" in call.headers:
            buckets.append(copy_source_in(call.headers)[0])
        return any([(await services.buckets.versioning(one)).is_versioned for one in buckets])
    except DynafsError:
        return True
