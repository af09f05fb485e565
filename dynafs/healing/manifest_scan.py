"""The manifest scan: proves that chunks are unused, from the records of all nodes.

Problem: a copy of a chunk may lack references. Read repair and handoff bring only one, a transfer can be interrupted, a
rebuilt index has one per chunk, a disk may be rolled back, and an owner may have been down while an upload reused the
chunk. After a few such events no owner has the reference of a live file.

Rule: the collector removes a chunk only after it has read the manifests of all records on all members, and none lists
the chunk. A version that is committed behind the scan has just stored references at W owners, which keep their copies.
A record that is handed off could slip past the scan, so a handoff or a restart invalidates it. The scan needs no writes
and keeps nothing on disk that a crash, a rollback or a downgrade could make wrong.

A version may move from its head on one node to its row on another during the scan. The row is written first, and stays
even if the version becomes current again. So the scan reads the heads of all members before it reads any rows.

The scan restores the missing references of the chunks in question. The first one after a start does so for all chunks.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from itertools import product
from typing import TypeVar

from dynafs.coordinator.chunks import HedgedChunkRead, ReplicatedChunks
from dynafs.errors import ChunkCorrupt, ChunkUnavailable, DynafsError, PeerError
from dynafs.files.manifest import split_ids
from dynafs.files.name import ROWS_PREFIX
from dynafs.healing.candidates import Candidates
from dynafs.healing.transfer import add_references
from dynafs.jobs.job import Job
from dynafs.membership.cluster import Cluster
from dynafs.ports import Answer, Reference, Store
from dynafs.wire.messages import StatChunks
from dynafs.wire.messages.references import ManifestRow, ScanManifests, ScannedManifests, manifest_rows

T = TypeVar("T")

#: Records per request.
PAGE_RECORDS = 256
#: References restored with one sync.
PAGE_REFERENCES = 512
#: Chunk ids examined before client requests get their turn.
IDS_PER_TURN = 256
#: Attempts at each read, so that one lost message does not waste a long scan.
ATTEMPTS_MAX = 3
#: Ranges of keys, each of which is read on all members before the next. Rows sort last, and no key begins with 0xFF.
ALL_KEYS = b"", b"\xff"
PASSES = (b"", ROWS_PREFIX.encode()), (ROWS_PREFIX.encode(), b"\xff")


class ManifestScan:
    """Finds out which of one node's chunks are in use, on behalf of a job."""

    def __init__(self, cluster: Cluster, store: Store, chunks: ReplicatedChunks, job: Job) -> None:
        self._cluster, self._store, self._chunks, self._job = cluster, store, chunks, job
        self._is_first = True

    async def note_uses(self, candidates: Candidates) -> None:
        """Note the candidates that a version on any member lists. Raises DynafsError if the scan is incomplete."""
        missing, count = list[Reference](), 0
        async for row, ids in self._all_chunk_ids():
            if not (self._is_first or candidates.may_be_among(ids)):
                continue
            for chunk_id in split_ids(ids):
                is_of_interest = candidates.note_use(chunk_id) or (
                    self._is_first and self._cluster.me in self._cluster.owners(chunk_id)
                )
                if is_of_interest and self._lacks_reference(chunk_id, row.upload_id):
                    # Due at once, because the version may be deleted and its release sent before this is stored.
                    missing.append(Reference(chunk_id, row.upload_id, row.key, since_ms=0))
                if (count := count + 1) % IDS_PER_TURN == 0:
                    await asyncio.sleep(0)
            if len(missing) >= PAGE_REFERENCES:
                await self._restore(missing)
                missing = []
        await self._restore(missing)
        self._is_first = False

    def _lacks_reference(self, chunk_id: bytes, upload_id: bytes) -> bool:
        return self._store.reference(chunk_id, upload_id) is None and self._store.chunk_state(chunk_id) == "present"

    async def _restore(self, missing: Sequence[Reference]) -> None:
        try:
            await add_references(self._store, missing)
        except DynafsError as error:
            # A disk that is too full for them must still collect.
            self._job.note(error)

    async def _all_manifests(self) -> AsyncIterator[list[ManifestRow]]:
        view = self._cluster.view
        probe = ScanManifests(b"", 0, view.version)
        tokens = {node: (await self._ask(node, probe)).message.handoff_token for node in view.nodes}
        # The first switch to versioning changes the ring's version, which fails a scan that is under way.
        passes = PASSES if view.state.has_history else [ALL_KEYS]
        for (start, stop), (node, token) in product(passes, tokens.items()):
            after: bytes | None = start
            while after is not None and after < stop:
                await self._job.step()
                answer = await self._ask(node, ScanManifests(after, PAGE_RECORDS, view.version))
                if answer.message.handoff_token != token:
                    raise PeerError(f"node {node} restarted or handed off a record; the scan will be repeated", node)
                yield manifest_rows(answer.body)
                after = answer.message.after

    async def _ask(self, node: str, request: ScanManifests) -> Answer[ScannedManifests]:
        return await _retried(partial(self._cluster.call, node, request, is_bulk=True))

    async def _all_chunk_ids(self) -> AsyncIterator[tuple[ManifestRow, bytes]]:
        """Yield each version with the concatenated ids in its manifest, and again with those in each of its pages."""
        async for rows in self._all_manifests():
            for row in rows:
                yield row, row.manifest.ids
                for page_id in row.manifest.listed() if row.manifest.paged else ():
                    yield row, await self._read_page(row.key, page_id)

    async def _read_page(self, key: bytes, page_id: bytes) -> bytes:
        """Return the ids in a manifest page of a file. A page of which no copy is left has none: one lost file must not
        stop collection for ever. Raises DynafsError if a node that may have it does not answer, and ChunkCorrupt if one
        has it in quarantine: the read error may pass."""
        await self._job.step()
        try:
            return bytes(await _retried(partial(self._chunks.read_without_repair, page_id)))
        except ChunkUnavailable as error:
            holders = self._cluster.possible_holders(page_id)
            if not all(error.failures.get(node) in HedgedChunkRead.LACKING for node in holders):
                raise
        for node in holders:
            # To a read, a quarantined copy is missing too.
            answer = await _retried(partial(self._cluster.call, node, StatChunks(page_id)))
            if answer.message.states != ["missing"]:
                name = key.replace(b"\0", b"/").decode(errors="replace")
                raise ChunkCorrupt(
                    f"collection waits until {node} can read the list of chunks of {name!r}; if the damage lasts, "
                    "upload the same contents again, or delete the version that `dynafs census` lists",
                    chunk=page_id.hex(),
                )
        return b""


async def _retried(read: Callable[[], Awaitable[T]]) -> T:
    for _ in range(ATTEMPTS_MAX - 1):
        with suppress(DynafsError):
            return await read()
    return await read()
