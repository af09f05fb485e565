"""Replicated chunks: written to W owners, read from the nearest owner with a good copy."""

import asyncio
from collections.abc import Callable
from functools import partial

from dynafs.coordinator.copies import repair_chunk
from dynafs.coordinator.quorum_write import QuorumWriter, StandIns, sloppy_writer
from dynafs.coordinator.ring_retry import with_current_ring
from dynafs.errors import ChunkMismatch, ChunkUnavailable, DynafsError, WriteQuorumLost, failure_code
from dynafs.jobs.tasks import BoundedTasks, note_failure
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Answer, Store
from dynafs.quorum import QuorumPolicy, Verdict, WriteFold
from dynafs.replica.chunks import ChunkService
from dynafs.ring.view import RingView
from dynafs.timing.latency import HedgeDelay
from dynafs.wire.messages import ChunkReply, ReadChunk, StoreChunk
from dynafs.wire.segments import chunk_id_of

log = get_logger()

#: Concurrent repairs of chunks; further ones wait for the next read that finds a copy missing.
REPAIRS_MAX = 16

ChunkBytes = bytes | bytearray


class _BodyUses:
    """Counts the writes that use a body; calls `on_settled` once when the last one has ended."""

    def __init__(self, on_settled: Callable[[], None] | None) -> None:
        self._on_settled, self._count = on_settled, 1

    def begin(self) -> None:
        self._count += 1

    def end(self) -> None:
        self._count -= 1
        if not self._count and self._on_settled is not None:
            self._on_settled()


class ReplicatedChunks:
    """Writes and reads single chunks at their owners."""

    def __init__(self, cluster: Cluster, store: Store, local: ChunkService, latency: HedgeDelay) -> None:
        """local: stores the copies of this node."""
        self._cluster, self._store, self._local, self._latency = cluster, store, local, latency
        self.repairs = BoundedTasks("repair of chunks", REPAIRS_MAX)
        #: chunks that are being read for a repair
        self._fetching: set[bytes] = set()

    async def store(
        self,
        chunk_id: bytes,
        upload_id: bytes,
        key: bytes,
        body: ChunkBytes,
        policy: QuorumPolicy,
        on_settled: Callable[[], None] | None = None,
        checksum: int | None = None,
    ) -> WriteFold:
        """Send a chunk to all its owners, and return when W have stored it. Raises WriteQuorumLost ("not_written").

        on_settled: called exactly once, when no request uses `body` any more. checksum: see StoreChunk.
        """
        uses = _BodyUses(on_settled)

        async def attempt(view: RingView) -> WriteFold:
            uses.begin()
            version = 0 if policy.is_available else view.version
            request = StoreChunk(chunk_id, upload_id, key, ring_version=version, checksum=checksum)
            fold = await self._start(request, body, policy, view, uses.end).run()
            if fold.verdict is not Verdict.MET:
                metrics.quorum_lost.labels("chunk_write").inc()
                raise WriteQuorumLost(fold.w, fold.acked, fold.failed, outcome="not_written")
            return fold

        try:
            return await with_current_ring(self._cluster, attempt)
        finally:
            uses.end()

    def _start(
        self,
        request: StoreChunk,
        body: ChunkBytes,
        policy: QuorumPolicy,
        view: RingView,
        on_settled: Callable[[], None],
    ) -> QuorumWriter:
        chunk_id = request.chunk_id
        if policy.is_available:
            return sloppy_writer(self._cluster, chunk_id, request, body, policy, on_settled)
        cluster, fold = self._cluster, WriteFold.of(policy, view.writers(chunk_id))
        writer = QuorumWriter(cluster, request, body, fold, StandIns(partial(view.fallbacks, chunk_id)), on_settled)
        for node in fold.waiting:
            if node == cluster.me:
                writer.follow(node, self._put_locally(request, body))
            else:
                writer.send(node)
        return writer

    def _put_locally(self, request: StoreChunk, body: ChunkBytes) -> "asyncio.Future[None]":
        """Store a chunk on this node."""
        try:
            return self._local.put(request, body)
        except DynafsError as error:
            rejected: asyncio.Future[None] = self._cluster.loop.create_future()
            rejected.set_exception(error)
            return rejected

    def read_now(self, chunk_id: bytes) -> bytearray | None:
        """Return the verified chunk if this node has it in the page cache, else None: then await `read`."""
        try:
            return self._store.read_chunk_now(chunk_id)
        except DynafsError:
            return None

    async def read(self, chunk_id: bytes, upload_id: bytes, key: bytes) -> ChunkBytes:
        """Return the verified chunk from the nearest owner that has it, and repair owners without a good copy.

        upload_id, key: an upload and its file that use the chunk; a repaired copy gets a reference to them. Raises
        ChunkUnavailable when no node returns a good copy.
        """
        read = HedgedChunkRead(self._cluster, self._store, chunk_id, self._latency.hedge_s)
        started_s = self._cluster.loop.time()
        body = await read.run()
        self._latency.add(self._cluster.loop.time() - started_s)
        for node in read.lacking:
            self._repair_later(node, StoreChunk(chunk_id, upload_id, key), body)
        return body

    async def read_range(self, chunk_id: bytes, upload_id: bytes, key: bytes, start: int, stop: int) -> memoryview:
        """Return a chunk's verified bytes from start to stop (exclusive); otherwise like `read`."""
        try:
            part = self._store.read_range_now(chunk_id, start, stop)
        except DynafsError:
            part = None  # other owners can stand in for a store that fails
        if part is not None:
            return part
        read = HedgedRangeRead(self._cluster, self._store, ReadChunk(chunk_id, start, stop), self._latency.hedge_s)
        started_s = self._cluster.loop.time()
        body = await read.run()
        self._latency.add(self._cluster.loop.time() - started_s)
        if (lacking := read.lacking) and chunk_id not in self._fetching and not self.repairs.is_full:
            self._fetching.add(chunk_id)
            self.repairs.begin(self._fetch_and_repair(lacking, StoreChunk(chunk_id, upload_id, key)))
        return memoryview(body)

    async def _fetch_and_repair(self, nodes: list[str], request: StoreChunk) -> None:
        try:
            body = await self.read_without_repair(request.chunk_id)
            for node in nodes:
                await self._repair(node, request, body)
        finally:
            self._fetching.discard(request.chunk_id)

    async def read_without_repair(self, chunk_id: bytes) -> ChunkBytes:
        """Return the verified chunk, for callers without a file to refer to. Raises ChunkUnavailable."""
        return await HedgedChunkRead(self._cluster, self._store, chunk_id, self._latency.hedge_s).run()

    def _repair_later(self, node: str, request: StoreChunk, body: ChunkBytes) -> None:
        if not self.repairs.is_full:
            self.repairs.begin(self._repair(node, request, body))

    async def _repair(self, node: str, request: StoreChunk, body: ChunkBytes) -> None:
        try:
            await repair_chunk(self._cluster, node, request, body)
        except DynafsError as error:
            log.warning("chunk.repair_failed", chunk=request.chunk_id.hex(), node=node, code=failure_code(error))


class HedgedChunkRead:
    """Reads a chunk from one owner, and from the next when that one fails or is slow. The first good copy wins."""

    #: error codes of an owner that replied but has no good copy
    LACKING = ("chunk_missing", "chunk_corrupt", "chunk_mismatch")

    def __init__(self, cluster: Cluster, store: Store, chunk_id: bytes, hedge_s: float) -> None:
        self._cluster, self._store, self._chunk_id, self._hedge_s = cluster, store, chunk_id, hedge_s
        # Fallbacks may have copies, too, and any good copy will do.
        spare = [node for node in cluster.fallbacks(chunk_id) if cluster.is_up(node)]
        self._untried = [*cluster.by_read_preference(cluster.owners(chunk_id)), *spare]
        self._running: dict[asyncio.Task[ChunkBytes], str] = {}
        #: {node: code}
        self.failures: dict[str, str] = {}

    @property
    def lacking(self) -> list[str]:
        """Owners found without a good copy."""
        owners = self._cluster.owners(self._chunk_id)
        return [node for node, code in self.failures.items() if node in owners and code in self.LACKING]

    async def run(self) -> ChunkBytes:
        """Return the first good copy. Raises ChunkUnavailable."""
        self._cluster.hedges.count_read()
        may_send = True
        try:
            async with asyncio.timeout(self._cluster.timeout_s):
                while self._untried or self._running:
                    if self._untried and may_send:
                        node = self._untried.pop(0)
                        self._running[asyncio.create_task(self._read_at(node))] = node
                    running = len(self._running)
                    due_s = self._cluster.loop.time() + self._hedge_s
                    body = await self._wait_one()
                    if body is not None:
                        return body
                    may_send = len(self._running) < running or self._may_hedge(due_s)
        except TimeoutError:
            self.failures.update(dict.fromkeys(self._running.values(), "peer_timeout"))
        finally:
            for task in self._running:
                # A task may have finished together with the winner; its result is not needed.
                if task.done():
                    note_failure(task)
                task.cancel()
        raise ChunkUnavailable(self._chunk_id.hex(), self.failures)

    async def _wait_one(self) -> ChunkBytes | None:
        """Wait for a reply, or until it is time for a hedge. Return None when another owner should be tried."""
        timeout_s = self._hedge_s if self._untried else None
        await asyncio.wait(self._running, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        for task in [one for one in self._running if one.done()]:
            node = self._running.pop(task)
            try:
                return task.result()
            except DynafsError as error:
                self.failures[node] = failure_code(error)
        return None

    def _may_hedge(self, due_s: float) -> bool:
        """Return whether another owner may be tried because the others are slow."""
        if not self._cluster.hedges.is_behind(due_s):
            self._cluster.note_unanswered(self._running.values(), self._hedge_s)
        return self._cluster.hedges.admit(due_s)

    async def _read_at(self, node: str) -> ChunkBytes:
        if node == self._cluster.me:
            return await self._store.read_chunk(self._chunk_id)
        return self._verified((await self._call(node, ReadChunk(self._chunk_id))).body)

    async def _call(self, node: str, request: ReadChunk) -> Answer[ChunkReply]:
        sent_s = self._cluster.loop.time()
        try:
            return await self._cluster.call(node, request, is_bulk=True)
        finally:
            # This also counts a read that was cancelled because another owner was faster.
            self._cluster.latencies.add(node, self._cluster.loop.time() - sent_s)

    def _verified(self, body: ChunkBytes) -> ChunkBytes:
        if (actual := chunk_id_of(body)) != self._chunk_id:
            raise ChunkMismatch(self._chunk_id.hex(), actual.hex())
        return body


class HedgedRangeRead(HedgedChunkRead):
    """Reads a range of a chunk. The owner verifies its copy, and a checksum covers the way from there."""

    def __init__(self, cluster: Cluster, store: Store, request: ReadChunk, hedge_s: float) -> None:
        super().__init__(cluster, store, request.chunk_id, hedge_s)
        self._request = request

    async def _read_at(self, node: str) -> ChunkBytes:
        request = self._request
        if node == self._cluster.me:
            return await self._store.read_range(request.chunk_id, request.start, request.stop)
        answer = await self._call(node, request)
        if answer.message.checksum is None:
            return self._verified(answer.body)[request.start : request.stop]
        if answer.message.checksum == request.checksum_of(answer.body):
            return answer.body
        # The hash of the whole chunk decides whether a copy is damaged.
        return (await super()._read_at(node))[request.start : request.stop]
