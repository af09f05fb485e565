"""Partition pull: a new owner copies its partitions from their current owners.

Every request to a source carries the version of the moving ring. A source with that version rejects writes from nodes
with an older one (`replica.fence`), so nothing is added behind the pull. Contents are compared leaf by leaf, records
are merged, chunks are verified when stored. A source is done when nothing of it is missing here, and a partition when
enough of its sources are done. This state is not durable: comparing again after a restart costs little.
"""

import asyncio
from collections.abc import Iterable, Sequence

from dynafs.contents.files import FileReader
from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.errors import ChunkMissing, DynafsError, PeerRefused, Promised, RingBehind
from dynafs.files.policy import CHUNK_SIZE_BYTES_MAX
from dynafs.healing.transfer import RATE_BYTES_PER_S_MAX, Merge, add_references, pull_record, read_references
from dynafs.healing.tree_comparison import TreeReader, place_of
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Reference, Store
from dynafs.ring.transition import RingState
from dynafs.ring.view import RingView
from dynafs.wire.messages import LEAVES_MAX, TREE_KINDS, LearnRing, ReadChunk
from dynafs.wire.ring import encode_ring_state

#: Records requested at the same time.
RECORDS_AT_ONCE = 16


class PartitionPull:
    """Pulls the partitions that one node will own."""

    def __init__(
        self,
        jobs: JobRegistry,
        cluster: Cluster,
        store: Store,
        merge: Merge,
        chunks: ReplicatedChunks,
        files: FileReader,
    ) -> None:
        """merge: merges a peer's record into the local one."""
        self._jobs, self._cluster, self._store = jobs, cluster, store
        self._merge, self._chunks, self._files = merge, chunks, files
        self._epoch = 0
        #: {partition: sources from which nothing is missing}
        self._sources: dict[int, set[str]] = {}
        self._records = asyncio.Semaphore(RECORDS_AT_ONCE)

    @property
    def _job(self) -> Job:
        """The job that runs the pull."""
        return self._jobs["ring"]

    def done(self, epoch: int, needed: int) -> list[int]:
        """Return the partitions that were pulled for this epoch from at least `needed` sources."""
        if epoch != self._epoch:
            return []
        return [partition for partition, sources in self._sources.items() if len(sources) >= needed]

    async def pull(self, view: RingView) -> None:
        """Pull what is missing from all current owners that are up. Failures are noted and retried."""
        state, me = view.state, self._cluster.me
        if view.ring.epoch != self._epoch:
            self._epoch, self._sources = view.ring.epoch, {}
        partitions = state.pulls(me)
        for partition in partitions:
            mine = self._sources.setdefault(partition, set())
            if me in state.sources(partition):
                mine.add(me)
        for node in self._cluster.others:
            lacking = [p for p in partitions if node in state.sources(p) and node not in self._sources[p]]
            if lacking and self._cluster.is_up(node):
                await self._pull_from(node, lacking, view)

    async def _pull_from(self, node: str, partitions: Sequence[int], view: RingView) -> None:
        try:
            failed = await self._compare(node, partitions, view)
        except DynafsError as error:
            self._job.note(error)
            if isinstance(error, PeerRefused) and error.remote_code == RingBehind.code:
                await self._send_ring(node, view.state)
            return
        for partition in partitions:
            if partition not in failed:
                self._sources[partition].add(node)

    async def _send_ring(self, node: str, state: RingState) -> None:
        try:
            await self._cluster.call(node, LearnRing(), encode_ring_state(state))
        except DynafsError as error:
            self._job.note(error)

    async def _compare(self, node: str, partitions: Sequence[int], view: RingView) -> set[int]:
        """Copy what a source has of these partitions; return the partitions in which something could not be copied."""
        failed, trees = set[int](), TreeReader(self._job, self._cluster, self._store)
        for kind in TREE_KINDS:
            leaves = await trees.differing(kind, node, partitions, ring_version=view.version)
            for start in range(0, len(leaves), LEAVES_MAX):
                await self._job.step()
                some = leaves[start : start + LEAVES_MAX]
                theirs = await trees.read(kind, node, some, ring_version=view.version)
                own = await trees.read(kind, self._cluster.me, some)
                missing = [
                    item for leaf in some for item, digest in theirs[leaf].items() if own[leaf].get(item) != digest
                ]
                for item in await (self._take_records if kind == "records" else self._take_chunks)(node, missing):
                    failed.add(view.partition_of(place_of(kind, item)))
        return failed

    async def _take_records(self, node: str, keys: Sequence[bytes]) -> list[bytes]:
        """Merge a source's records into the local ones; return the keys that failed."""
        outcomes = await asyncio.gather(*(self._take_record(node, key) for key in keys))
        return [key for key, is_done in zip(keys, outcomes, strict=True) if not is_done]

    async def _take_record(self, node: str, key: bytes) -> bool:
        async with self._records:
            try:
                await pull_record(self._cluster, self._merge, node, key)
            except DynafsError as error:
                self._job.note(error)
                # Only a quorum can lift a promise, and there may be none until the recovery is over.
                return isinstance(error, Promised) and self._cluster.view.state.is_recovery
        self._job.status.mended += 1
        return True

    async def _take_chunks(self, node: str, chunk_ids: Sequence[bytes]) -> list[bytes]:
        """Copy chunks and their references from a source; return the chunks that failed."""
        failed: list[bytes] = []
        for chunk_id in chunk_ids:
            try:
                await self._take_chunk(node, chunk_id)
            except ChunkMissing:
                continue
            except DynafsError as error:
                self._job.note(error)
                failed.append(chunk_id)
        return failed

    async def _take_chunk(self, node: str, chunk_id: bytes) -> None:
        # Without any reference, the source has removed the chunk since it was listed.
        async for references in read_references(self._cluster, node, chunk_id):
            if self._store.chunk_state(chunk_id) != "present":
                await self._take_body(node, references[0])
            await add_references(self._store, references)

    async def _take_body(self, node: str, first: Reference) -> None:
        # The size is not known before the reply, so reserve the largest.
        with await self._files.take(CHUNK_SIZE_BYTES_MAX):
            body = await self._body(node, first.chunk_id)
            size_bytes = len(body)
            await self._store.put_chunk(first.chunk_id, first.upload_id, first.key, body)
            del body
        # Pace after the budget is released: a paused job waits here, and must not hold memory that clients need.
        await self._job.step(self._job.pace_s(size_bytes, RATE_BYTES_PER_S_MAX))
        self._job.status.mended += 1
        metrics.chunks_repaired.inc()

    async def _body(self, node: str, chunk_id: bytes) -> bytes | bytearray:
        try:
            answer = await self._cluster.call(node, ReadChunk(chunk_id), is_bulk=True)
        except DynafsError:
            # The source's copy is corrupt or gone; take a good one from any other owner.
            return await self._chunks.read_without_repair(chunk_id)
        return answer.body


def packed(partitions: Iterable[int], partition_count: int) -> bytes:
    """Return partitions as a bit map, partition 0 in the lowest bit of the first byte."""
    bits = 0
    for partition in partitions:
        bits |= 1 << partition
    return bits.to_bytes((partition_count + 7) // 8, "little")


def unpacked(data: bytes) -> list[int]:
    """Return the partitions whose bits are set."""
    bits = int.from_bytes(data, "little")
    return [partition for partition in range(8 * len(data)) if bits >> partition & 1]
