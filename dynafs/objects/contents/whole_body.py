"""A body that has arrived in one piece, and is no larger than a slice: most photos and documents.

It is hashed in one step and stored as one chunk, so it needs no read-ahead, no chunker and no task.
"""

import asyncio

from crc32c import crc32c

from dynafs.cluster.admission.budget import ByteBudget
from dynafs.cluster.admission.delay import DELAY_S, on_delay
from dynafs.cluster.coordinator.chunk_reads import ChunkBytes
from dynafs.core.files import Manifest, Version
from dynafs.core.wire.segments import chunk_id_of, transfer_checksum
from dynafs.local.threads.pool import compute
from dynafs.objects.contents.chunker import UploadPlan
from dynafs.objects.contents.digests import BodyDigests
from dynafs.objects.contents.upload_chunks import UploadChunks


async def store_whole(plan: UploadPlan, body: ChunkBytes, chunks: UploadChunks, sending: ByteBudget) -> Version:
    """Return the draft of the version once W owners have stored the body.

    sending: the memory budget for chunks on their way to their owners.
    Raises DigestMismatch, Overloaded, WriteQuorumLost.
    """
    digests = plan.digests()
    chunk_id, checksum = await compute(len(body), _hash, body, digests)
    await digests.check()
    delay_timer = asyncio.get_running_loop().call_later(DELAY_S, on_delay.get())
    try:
        reservation = await sending.take(len(body), plan.body.client, may_cut=False)
        chunks.ids.append(chunk_id)
        await chunks.store(chunk_id, body, checksum, reservation)
        await chunks.lease.renew(chunks.renew)
    finally:
        delay_timer.cancel()
    manifest = Manifest(plan.chunk_size_bytes, chunk_id)
    return plan.draft(chunks.upload_id, len(body), [chunk_id], digests, manifest=manifest)


def _hash(body: ChunkBytes, digests: BodyDigests) -> tuple[bytes, int]:
    """Add a body to its digests; return its chunk id, and its checksum for transfers."""
    # The CRC first: bytes that change after it must not pass for the chunk.
    crc = crc32c(body, gil_release_mode=0)
    digests.update(body)
    chunk_id = chunk_id_of(body)
    return chunk_id, transfer_checksum(chunk_id, crc)
