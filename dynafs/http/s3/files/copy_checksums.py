"""Checksums of copies and of copied parts. Their bytes do not pass through the node, so they are read for it."""

from base64 import b64encode
from contextlib import closing

from dynafs.cluster.admission.tickets import next_turn
from dynafs.core.files import Version
from dynafs.core.files.ranges import ByteRange
from dynafs.core.files.version import CHECKSUM_TYPE_FIELD, checksum_field
from dynafs.http.connections.pace import Pace
from dynafs.http.s3.call import S3Call
from dynafs.http.s3.checksums import new_checksum
from dynafs.objects.gateway import CopySource
from dynafs.services import Services


async def copied_checksum(
    call: S3Call, services: Services, source: CopySource, version: Version, span: ByteRange, algorithm: str
) -> dict[str, str]:
    """Return the metadata field with the checksum of a byte range of a version.

    algorithm: the algorithm's name in lower case.
    Raises S3Error, ChunkUnavailable, Overloaded.
    """
    checksum = new_checksum(algorithm)
    field = checksum_field(algorithm)
    stored = services.gateway.with_customer_key(version, source.customer_key).metadata
    if (
        span == ByteRange(0, version.size_bytes)
        and field in stored
        and stored.get(CHECKSUM_TYPE_FIELD) == "FULL_OBJECT"
    ):
        return {field: stored[field]}
    client = Pace(call.request.share, services.settings.http)
    with closing(await services.gateway.open(source.name, version, [span], client, source.customer_key)) as download:
        async for piece in download.pieces():
            checksum.update(bytes(piece.data))
            await next_turn()  # cached chunks arrive without a wait, and a large file must not block the node
    return {field: b64encode(checksum.digest()).decode()}
