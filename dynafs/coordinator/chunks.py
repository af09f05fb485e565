"""Replicated chunks: written to W owners or as a stripe of fragments, read in either form, and repaired on the way."""

import asyncio
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple

from dynafs.coordinator.chunk_reads import ChunkBytes, HedgedChunkRead
from dynafs.coordinator.chunk_search import ChunkSearch, Sources, make_fragment
from dynafs.coordinator.copies import repair_pieces
from dynafs.coordinator.prefetch import Prefetcher
from dynafs.coordinator.quorum_write import QuorumWriter, StandIns, sloppy_writer
from dynafs.coordinator.ring_retry import with_current_ring
from dynafs.coordinator.stragglers import Stragglers
from dynafs.coordinator.stripes.presence import ask_places, converted_among
from dynafs.coordinator.stripes.read import StripeReader
from dynafs.coordinator.stripes.write import StripeWriter
from dynafs.errors import ChunkMissing, ChunkUnavailable, DynafsError, PeerTimeout, WriteQuorumLost
from dynafs.jobs.tasks import BoundedTasks
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import CachedRange, Store
from dynafs.quorum import QuorumPolicy, Verdict, WriteFold
from dynafs.ring.fragments import Place, is_codable, is_fragment
from dynafs.ring.view import RingView
from dynafs.timing.latency import HedgeDelay
from dynafs.wire.messages.chunks import StoreChunk
from dynafs.wire.messages.references import ConfirmReferences

#: Concurrent repairs of chunks; further ones wait for the next read that finds a copy missing.
REPAIRS_MAX = 16
#: One chunk is confirmed, one is on its way, and one covers an owner that is a little behind.
DISTANT_WRITES = 3
#: Attempts of a write whose acks turn out to be outdated.
SLOW_WRITES_MAX = 2


class ChunkUse(NamedTuple):
    """A chunk or fragment, and an upload that uses it, of the file under `key`."""

    chunk_id: bytes
    upload_id: bytes
    key: bytes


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

    def __init__(self, cluster: Cluster, store: Store, stragglers: Stragglers, latency: HedgeDelay) -> None:
        self._cluster, self._store, self._stragglers = cluster, store, stragglers
        self.stripes, self._stripe_writer = StripeReader(cluster, store, latency), StripeWriter(cluster, store)
        self.prefetcher = Prefetcher(cluster, store, self.stripes)
        self._sources = Sources(cluster, store, self.stripes, latency, self.prefetcher)
        self.repairs = BoundedTasks("repair of chunks", REPAIRS_MAX)
        #: chunks that are being repaired
        self._repairing: set[bytes] = set()
        #: called when a chunk that was wanted for a file is lost, see `is_lost`
        self.on_lost: Callable[[ChunkUse], None] = lambda _: None

    async def store(
        self,
        chunk_id: bytes,
        upload_id: bytes,
        key: bytes,
        body: ChunkBytes,
        policy: QuorumPolicy,
        on_settled: Callable[[], None] | None = None,
        checksum: int | None = None,
        *,
        is_followed: bool = False,
    ) -> WriteFold:
        """Return when all fragments of a chunk are stored, or else W copies. Raises WriteQuorumLost ("not_written").

        on_settled: called exactly once, when no request uses `body` any more. checksum, is_followed: see StoreChunk.
        """
        uses = _BodyUses(on_settled)

        async def attempt(view: RingView) -> WriteFold:
            version = 0 if policy.is_available else view.version
            request = StoreChunk(
                chunk_id, upload_id, key, ring_version=version, checksum=checksum, is_followed=is_followed
            )
            for _ in range(SLOW_WRITES_MAX):
                began_s = self._cluster.loop.time()
                fold, places = await self._write(view, request, body, policy, uses)
                if not (failures := await self._lost_since(began_s, request, places)):
                    return fold
            raise WriteQuorumLost(fold.w, [one for one in fold.acked if one not in failures], failures, "not_written")

        try:
            return await with_current_ring(self._cluster, attempt)
        finally:
            uses.end()

    async def _write(
        self, view: RingView, request: StoreChunk, body: ChunkBytes, policy: QuorumPolicy, uses: _BodyUses
    ) -> tuple[WriteFold, Sequence[Place]]:
        """Store a stripe or W copies; return the acks, and the pieces that they stand for."""
        if view.is_coding and is_codable(len(body)):
            uses.begin()
            if (coded := await self._stripe_writer.store(view, request, body, uses.end)) is not None:
                return coded, view.slots(request.chunk_id)
        uses.begin()
        writer = self._start(request, body, policy, view, uses.end)
        try:
            fold = await writer.run()
        finally:
            if writer.fold.verdict is not Verdict.MET:
                writer.recall(writer.receivers)
        if fold.verdict is not Verdict.MET:
            metrics.quorum_lost.labels("chunk_write").inc()
            raise WriteQuorumLost(fold.w, fold.acked, fold.failed, outcome="not_written")
        self._stragglers.add(writer, request, len(body))
        return fold, [Place(node, request.chunk_id) for node in fold.acked]

    async def _lost_since(self, began_s: float, request: StoreChunk, places: Sequence[Place]) -> dict[str, str]:
        """Return {node: code} of the acks of a slow write that no longer hold.

        A node that loses its disk waits only for the time of a decision before it refills. If the other pieces arrive
        after that, it never fetches its own. So a slow write counts only after a round with a fixed deadline.
        """
        if self._cluster.loop.time() - began_s < self._cluster.limits.unconfirmed_s:
            return {}
        ask = partial(ConfirmReferences, upload_id=request.upload_id, key=request.key)
        try:
            # Calls to peers end sooner, but one to this node's own disk has no deadline.
            async with asyncio.timeout(self._cluster.limits.unconfirmed_s):
                found = (await ask_places(self._cluster, {request.chunk_id: places}, ask))[request.chunk_id]
        except TimeoutError:
            return {self._cluster.me: PeerTimeout.code}
        return found.failures | {node: ChunkMissing.code for node, _ in found.lacking}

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
            writer.send(node)
        return writer

    @property
    def writes_in_flight_min(self) -> int:
        """How many chunks of one upload must be in flight to keep the links busy."""
        return max(DISTANT_WRITES, self._cluster.widest_link()) if self._cluster.has_distant_peer else 1

    @property
    def reads_in_flight_min(self) -> int:
        """How many chunks of one download must be in flight to keep the links busy."""
        return self._cluster.widest_link()

    @property
    def prefers_whole_reads(self) -> bool:
        """Whether downloads should ask for whole chunks. Those are decoded from the nearest fragments, parity included,
        which costs processor time and spares the link."""
        cluster = self._cluster
        return cluster.view.has_holders and any(cluster.membership.link(node).is_slow for node in cluster.others)

    def read_now(self, chunk_id: bytes) -> bytearray | None:
        """Return the verified chunk if this node has it in the page cache, else None: then await `read`."""
        try:
            # Trying would make this node's disk load what a peer is loading.
            return None if chunk_id in self.prefetcher.chosen else self._store.read_chunk_now(chunk_id)
        except DynafsError:
            return None

    def cached_range(self, chunk_id: bytes, start: int, stop: int) -> CachedRange | None:
        """Return a range of a chunk for a thread to read, if this node has it in the page cache."""
        try:
            return None if chunk_id in self.prefetcher.chosen else self._store.cached_range(chunk_id, start, stop)
        except DynafsError:
            return None

    async def read(self, chunk_id: bytes, upload_id: bytes, key: bytes, size_bytes: int = 0) -> ChunkBytes:
        """Return the verified chunk from the nearest nodes that have it, and repair those without a good piece.

        upload_id, key: an upload and its file that use the chunk; a repaired piece gets a reference to them.
        size_bytes: of the chunk, 0 if unknown. Raises ChunkUnavailable when neither form can be read.
        """
        search = ChunkSearch(self._sources, chunk_id, size_bytes)
        try:
            body = await search.whole()
        except ChunkUnavailable as error:
            self._report(error, ChunkUse(chunk_id, upload_id, key))
            raise
        if search.lacking:
            self._repair_later(search.lacking, StoreChunk(chunk_id, upload_id, key), body)
        return body

    async def read_range(
        self, chunk_id: bytes, upload_id: bytes, key: bytes, start: int, stop: int, size_bytes: int = 0
    ) -> memoryview:
        """Return a chunk's verified bytes from start to stop (exclusive); otherwise like `read`."""
        try:
            part = None if chunk_id in self.prefetcher.chosen else self._store.read_range_now(chunk_id, start, stop)
        except DynafsError:
            part = None  # other owners can stand in for a store that fails
        if part is not None:
            return part
        search = ChunkSearch(self._sources, chunk_id, size_bytes)
        try:
            part = await search.range(start, stop)
        except ChunkUnavailable as error:
            self._report(error, ChunkUse(chunk_id, upload_id, key))
            raise
        if search.lacking:
            self._repair_later(search.lacking, StoreChunk(chunk_id, upload_id, key), None)
        return part

    async def read_without_repair(self, chunk_id: bytes, *, is_likely_coded: bool = False) -> ChunkBytes:
        """Return the verified chunk or fragment, for callers without a file to refer to. Raises ChunkUnavailable.

        is_likely_coded: try fragments first. With a hung owner, it takes a whole timeout to find that there is no copy.
        """
        if is_fragment(chunk_id):
            return await make_fragment(self._sources, chunk_id)
        return await ChunkSearch(self._sources, chunk_id, is_timed=False).whole(is_likely_coded=is_likely_coded)

    def unanswered(self, error: ChunkUnavailable) -> dict[str, str]:
        """Return {node: code} of those in a failed read that may have the chunk."""
        return {node: code for node, code in error.failures.items() if code not in HedgedChunkRead.LACKING}

    def is_lost(self, error: ChunkUnavailable) -> bool:
        """Return whether all nodes in a failed read have said that they lack the chunk, but for those that are out."""
        unanswered = self.unanswered(error)
        return len(unanswered) < len(error.failures) and self._cluster.view.out.issuperset(unanswered)

    @contextmanager
    def reporting_loss(self, chunk_id: bytes, upload_id: bytes, key: bytes) -> Iterator[None]:
        """Call `on_lost` if a read in this context finds the chunk lost."""
        try:
            yield
        except ChunkUnavailable as error:
            self._report(error, ChunkUse(chunk_id, upload_id, key))
            raise

    def _report(self, error: ChunkUnavailable, use: ChunkUse) -> None:
        if self.is_lost(error):
            self.on_lost(use)

    def _repair_later(self, places: Sequence[Place], request: StoreChunk, body: ChunkBytes | None) -> None:
        if request.chunk_id not in self._repairing and not self.repairs.is_full:
            self._repairing.add(request.chunk_id)
            self.repairs.begin(self._repair_all(list(dict.fromkeys(places)), request, body))

    async def _repair_all(self, places: Sequence[Place], request: StoreChunk, body: ChunkBytes | None) -> None:
        """places: all of one form. body: None if it has to be read."""
        chunk_id, is_stripe = request.chunk_id, is_fragment(places[0].piece_id)
        try:
            # A conversion may have removed the pieces on purpose.
            if is_stripe and not self._cluster.view.is_coding:
                return
            if not is_stripe and await converted_among(self._cluster, [chunk_id]):
                return
            body = await self.read_without_repair(chunk_id, is_likely_coded=is_stripe) if body is None else body
            await repair_pieces(self._cluster, request, body, places)
        finally:
            self._repairing.discard(chunk_id)
