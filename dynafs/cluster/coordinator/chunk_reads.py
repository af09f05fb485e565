"""Hedged reads of one piece: a whole replica of a chunk, or one of its erasure-coded fragments.

This is the coordinator's last step in a GET. A piece can be verified against its id, so one good replica suffices and
there is no quorum. A hedge is a request to a further node, sent because the earlier ones are slow.
"""

import asyncio
from collections.abc import Awaitable, Callable

from dynafs.cluster.jobs.tasks import note_failure
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.fragments import is_fragment
from dynafs.core.wire.fragments import checked_id
from dynafs.core.wire.messages.chunks import ChunkReply, ReadChunk
from dynafs.errors import ChunkMismatch, ChunkUnavailable, DynafsError, PeerTimeout, failure_code
from dynafs.errors.tracebacks import drop_tracebacks
from dynafs.local.ports import Answer, Store
from dynafs.local.threads.pool import compute

ChunkBytes = bytes | bytearray

#: A read is not late until it has taken this many times as long as recent reads.
QUEUE_FACTOR = 3


class HedgedChunkRead:
    """Reads a piece from one node, and from the next when that one fails or stalls. The first good replica wins.

    chunk_id: the id of a chunk or of a fragment.
    hedge_s: how long to wait before a hedge; raised to the time allowed for an uncached disk read.
    """

    #: error codes of an owner that replied but has no good copy
    LACKING = ("chunk_missing", "chunk_corrupt", "chunk_mismatch")

    def __init__(self, cluster: Cluster, store: Store, chunk_id: bytes, hedge_s: float) -> None:
        self._cluster = cluster
        self._store = store
        self._chunk_id = chunk_id
        self._hedge_s = max(hedge_s, cluster.limits.cold_read_s)
        # Fallbacks may have copies, too, and any good copy will do.
        spare = [node for node in cluster.fallbacks(chunk_id) if cluster.is_up(node)]
        self._untried = [*cluster.by_read_preference(cluster.owners(chunk_id)), *spare]
        self._running: dict[asyncio.Task[ChunkBytes], str] = {}
        #: the node that was asked last, and when
        self._asked = ""
        self._asked_s = 0.0
        #: {node whose read failed: error code}
        self.failures: dict[str, str] = {}
        #: the node whose copy was returned
        self.source = ""

    def begin_at(self, node: str) -> None:
        """Try this node first, if it is among the candidates."""
        self._untried.sort(key=node.__ne__)

    def postpone(self, is_suspect: Callable[[str], bool]) -> None:
        """Try suspect nodes last.

        With erasure coding, a read of a whole replica thus avoids nodes that were just late with any fragment.
        """
        self._untried.sort(key=is_suspect)

    @property
    def lacking(self) -> list[str]:
        """The owners that replied without a good replica, and so need read repair."""
        owners = self._cluster.owners(self._chunk_id)
        return [node for node, code in self.failures.items() if node in owners and code in self.LACKING]

    @property
    def is_progressing(self) -> bool:
        """Whether busy disks or a busy link explain the wait, so that a hedge would only add to their load."""
        queue_s = min(QUEUE_FACTOR * self._cluster.disk_latency.recent_s(), self._cluster.limits.pause_s)
        if self._cluster.loop.time() - self._asked_s < queue_s:
            return True
        if self._untried[:1] == [self._cluster.me] and self._cluster.me in self._cluster.owners(self._chunk_id):
            return False  # the hedge would read the local replica, which needs no link
        return any(self._cluster.is_replying(node, self._asked_s) for node in self._running.values() or [self._asked])

    async def run(self) -> ChunkBytes:
        """Return the first good replica.

        Raises ChunkUnavailable when every node has failed.
        """
        self._cluster.hedges.count_read()
        if len(self._untried) == 1:
            return await self._read_sole_copy()
        may_send = True
        try:
            while self._untried or self._running:
                if self._untried and may_send:
                    node = self._ask_next()
                    self._running[asyncio.create_task(self._read_at(node))] = node
                running_before = len(self._running)
                due_s = self._cluster.loop.time() + self._hedge_s
                body = await self._wait_one()
                if body is not None:
                    return body
                has_failure = len(self._running) < running_before
                may_send = has_failure or (not self.is_progressing and self._may_hedge(due_s))
        finally:
            for task in self._running:
                # A task may have finished together with the winner; its result is not needed.
                if task.done():
                    note_failure(task)
                task.cancel()
        raise ChunkUnavailable(self._chunk_id.hex(), self.failures)

    async def _read_sole_copy(self) -> ChunkBytes:
        """Read from the one node that may have the piece. Without a hedge, that needs no task and no timer."""
        node = self._ask_next()
        try:
            body = await self._read_at(node)
        except DynafsError as error:
            self.failures[node] = failure_code(error)
            raise ChunkUnavailable(self._chunk_id.hex(), self.failures) from None
        self._note_source(node)
        return body

    def _ask_next(self) -> str:
        """Take the next untried node and note the time. The caller sends the request."""
        self._asked = self._untried.pop(0)
        self._asked_s = self._cluster.loop.time()
        return self._asked

    def _note_source(self, node: str) -> None:
        """Remember which node delivered the piece, and sample the disk latency unless that node is distant."""
        self.source = node
        if not self._cluster.membership.link(node).is_distant:
            self._cluster.disk_latency.add(self._cluster.loop.time() - self._asked_s)

    async def _wait_one(self) -> ChunkBytes | None:
        """Wait for the next reply and return its bytes, or None if it is a failure or a hedge is due first."""
        timeout_s = self._hedge_s if self._untried else None
        await asyncio.wait(self._running, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
        finished = [task for task in self._running if task.done()]
        for task in finished:
            node = self._running.pop(task)
            try:
                body = task.result()
            except DynafsError as error:
                self.failures[node] = failure_code(error)
                drop_tracebacks(error)  # a cycle through this frame's task would keep a damaged replica in memory
            else:
                self._note_source(node)
                return body
        return None

    def _may_hedge(self, due_s: float) -> bool:
        """Take a hedge from this node's budget, and return whether one was granted.

        Also records the wait as the latency of the silent nodes, so that later reads try them last, unless this node's
        own event loop is lagging.

        due_s: the loop time at which the read became late.
        """
        if not self._cluster.hedges.is_behind(due_s):
            self._cluster.note_unanswered(self._running.values(), self._hedge_s)
        return self._cluster.hedges.admit(due_s)

    async def _read_at(self, node: str) -> ChunkBytes:
        """Return the verified piece from one node. The local store verifies what it reads."""
        if node == self._cluster.me:
            return await self._in_time(self._store.read_chunk(self._chunk_id))
        answer = await self._call(node, ReadChunk(self._chunk_id))
        return await self._verified(answer.body)

    async def _in_time(self, read: Awaitable[ChunkBytes]) -> ChunkBytes:
        """Await a local read with the timeout of a peer request, and raise PeerTimeout if the disk hangs."""
        try:
            async with asyncio.timeout(self._cluster.timeout_s):
                return await read
        except TimeoutError:
            raise PeerTimeout(self._cluster.me, self._cluster.timeout_s) from None

    async def _call(self, node: str, request: ReadChunk) -> Answer[ChunkReply]:
        """Send a read to a peer, and record its latency whatever the outcome."""
        sent_s = self._cluster.loop.time()
        try:
            return await self._cluster.call(node, request, is_bulk=True)
        finally:
            # This also counts a read that was cancelled because another owner was faster.
            self._cluster.latencies.add(node, self._cluster.loop.time() - sent_s)

    async def _verified(self, body: ChunkBytes) -> ChunkBytes:
        """Return `body` if it matches the id of the piece, else raise ChunkMismatch."""
        # A fragment has only a CRC to check, which costs no more than handing it to a thread would.
        hashed_bytes = 0 if is_fragment(self._chunk_id) else len(body)
        actual = await compute(hashed_bytes, checked_id, self._chunk_id, body)
        if actual != self._chunk_id:
            raise ChunkMismatch(self._chunk_id.hex(), actual.hex())
        return body


class HedgedRangeRead(HedgedChunkRead):
    """A hedged read of a byte range. The owner verifies its replica, and a checksum protects the transfer."""

    def __init__(self, cluster: Cluster, store: Store, request: ReadChunk, hedge_s: float) -> None:
        super().__init__(cluster, store, request.chunk_id, hedge_s)
        self._request = request

    async def _read_at(self, node: str) -> ChunkBytes:
        request = self._request
        if node == self._cluster.me:
            return await self._in_time(self._store.read_range(request.chunk_id, request.start, request.stop))
        answer = await self._call(node, request)
        if answer.message.checksum is None:
            # A reply without a checksum contains the whole chunk.
            whole = await self._verified(answer.body)
            return whole[request.start : request.stop]
        if answer.message.checksum == request.checksum_of(answer.body):
            return answer.body
        # The checksum is wrong. Fetch the whole piece from the same node, to see whether its replica is damaged.
        whole = await super()._read_at(node)
        return whole[request.start : request.stop]
