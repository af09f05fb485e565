"""Transfers between owners: verified copies of chunks, their references, and records."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from typing import NamedTuple

from dynafs.contents.files import FileReader
from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.coordinator.copies import repair_chunk
from dynafs.errors import RemoteProtocolError, RequestInvalid
from dynafs.files.manifest import CHUNK_ID_SIZE_BYTES
from dynafs.jobs.job import Job
from dynafs.membership.cluster import Cluster
from dynafs.observe.events import get_logger
from dynafs.ports import Reference, Store
from dynafs.ring.names import excerpt
from dynafs.wire.messages import FindReferences, ReadRecord, StoreChunk
from dynafs.wire.messages.bulk import reply_rows

log = get_logger()

#: Fastest sending.
RATE_BYTES_PER_S_MAX = 64 << 20

#: Merges a record that another owner stores into the local one; the future resolves when the result is durable.
Merge = Callable[[bytes, bytes], "asyncio.Future[None]"]


class MissingCopy(NamedTuple):
    """An owner that has no good copy of a chunk, and the upload that uses the chunk, of the file under `key`."""

    node: str
    chunk_id: bytes
    upload_id: bytes
    key: bytes


class ChunkRestorer:
    """Sends chunks to other nodes, one at a time, within the memory budget of downloads and the pace of a job."""

    def __init__(self, cluster: Cluster, files: FileReader, chunks: ReplicatedChunks) -> None:
        self._cluster, self._files, self._chunks = cluster, files, chunks

    async def restore(self, job: Job, lack: MissingCopy, size_bytes: int) -> None:
        """Send one chunk of about this size, verified. Raises DynafsError if no good copy is found or the node rejects
        it."""
        # Before the budget is taken: a paused job waits here, and must not hold memory that clients need.
        await job.step(job.pace_s(size_bytes, RATE_BYTES_PER_S_MAX))
        with await self._files.take(size_bytes):
            body = await self._chunks.read_without_repair(lack.chunk_id)
            request = StoreChunk(lack.chunk_id, lack.upload_id, lack.key)
            await repair_chunk(self._cluster, lack.node, request, body)
        job.status.mended += 1


async def read_references(cluster: Cluster, node: str, chunk_id: bytes) -> AsyncIterator[list[Reference]]:
    """Yield a node's references to a chunk, page by page. Their times tell only whether they are released. Raises
    DynafsError."""
    after, has_more = b"", True
    while has_more:
        answer = await cluster.call(node, FindReferences(chunk_id, after))
        page = [
            Reference(chunk_id, row[CHUNK_ID_SIZE_BYTES:], key, 0 if number in answer.message.released else 1)
            for number, (row, key) in enumerate(reply_rows(answer.body, "reference and key"))
        ]
        if not page:
            return
        yield page
        after, has_more = page[-1].upload_id, answer.message.has_more


async def add_references(store: Store, references: Iterable[Reference]) -> None:
    """Store references to local chunks; released ones stay released. Raises StoreError."""
    writes = []
    for one in references:
        if store.reference(one.chunk_id, one.upload_id) is None:
            writes.append(store.confirm_reference(one.chunk_id, one.upload_id, one.key))
        if one.is_released:
            writes.append(store.release_reference(one.chunk_id, one.upload_id))
    await asyncio.gather(*writes)


async def pull_record(cluster: Cluster, merge: Merge, node: str, key: bytes) -> None:
    """Read a record from another node and merge it into the local one. Raises DynafsError."""
    answer = await cluster.call(node, ReadRecord(key, whole=True))
    if answer.body:
        await merge_pulled(merge, node, key, bytes(answer.body))


async def merge_pulled(merge: Merge, node: str, key: bytes, data: bytes) -> None:
    """Merge a record that another node returned. Raises DynafsError.

    One that is damaged, or that no node may store, is logged and left out: it would stop all that come after it.
    """
    try:
        await merge(key, data)
    except (RequestInvalid, RemoteProtocolError) as error:
        log.warning("record.refused", peer=node, key=excerpt(key.decode(errors="replace")), reason=error.message)
