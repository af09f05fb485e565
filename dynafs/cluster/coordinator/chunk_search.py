"""Finds a chunk for a GET or a background job, whether it is replicated or erasure-coded.

A background job converts chunks between their two forms, copies and stripes.

Rule: try the likelier form, then the other, then the first again, because a conversion may have ended in between.
Before failing, fetch the newest ring from the nodes that had nothing, and repeat the search if the ring has changed.
"""

from contextlib import suppress
from typing import NamedTuple

from dynafs.cluster.coordinator.chunk_reads import ChunkBytes, HedgedChunkRead, HedgedRangeRead
from dynafs.cluster.coordinator.prefetch import Prefetcher
from dynafs.cluster.coordinator.stripes.coding import run_code
from dynafs.cluster.coordinator.stripes.read import StripeReader
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.timing.latency import HedgeDelay
from dynafs.core.ring import leaf_of
from dynafs.core.ring.fragments import Place, is_codable, slot_of, stripe_of
from dynafs.core.wire.erasure import make_stripe
from dynafs.core.wire.fragments import FragmentOrigin
from dynafs.core.wire.messages.bulk import reply_rows
from dynafs.core.wire.messages.chunks import ReadChunk
from dynafs.core.wire.messages.trees import ReadLeaves
from dynafs.errors import ChunkUnavailable, DynafsError
from dynafs.local.ports import Store


class Sources(NamedTuple):
    """The services that all chunk searches of a node share."""

    cluster: Cluster
    store: Store
    stripes: StripeReader
    latency: HedgeDelay
    prefetcher: Prefetcher


class ChunkSearch:
    """One read of a chunk, in whichever form it is stored.

    size_bytes: the size of the chunk, or 0 if it is unknown.
    is_timed: whether the duration of a replica read is a sample for the hedge delay.
    """

    def __init__(self, sources: Sources, chunk_id: bytes, size_bytes: int = 0, *, is_timed: bool = True) -> None:
        self._cluster = sources.cluster
        self._store = sources.store
        self._stripes = sources.stripes
        self._latency = sources.latency
        self._prefetcher = sources.prefetcher
        self._chunk_id = chunk_id
        self._size_bytes = size_bytes
        self._is_timed = is_timed
        self._range: tuple[int, int] | None = None
        #: after the read, the missing or damaged pieces of the form that was found; they need read repair
        self.lacking: list[Place] = []

    async def whole(self, *, is_likely_coded: bool = False) -> ChunkBytes:
        """Return the whole chunk, verified.

        is_likely_coded: try the fragments before the replicas.

        Raises ChunkUnavailable or Overloaded.
        """
        return await self._find(is_stripe_first=is_likely_coded or self._expects_stripe())

    async def range(self, start: int, stop: int) -> memoryview:
        """Return the chunk's verified bytes from `start` to `stop` (exclusive).

        Raises ChunkUnavailable or Overloaded.
        """
        self._range = start, stop
        expects_stripe = self._expects_stripe()
        if expects_stripe:
            origin = FragmentOrigin(self._chunk_id, self._size_bytes)
            # Each data fragment is a quarter of the chunk, so a range can usually be read without decoding.
            part = await self._stripes.read_quarters(origin, start, stop, self.lacking)
            if part is not None:
                return part
        # If a holder has just reported its fragment missing, the chunk is probably stored as whole replicas.
        body = await self._find(is_stripe_first=expects_stripe and not self.lacking)
        return memoryview(body)

    def _expects_stripe(self) -> bool:
        """Return whether the chunk is probably erasure-coded: it is eligible, and no local replica is known."""
        if not self._cluster.view.has_holders or not is_codable(self._size_bytes):
            return False
        with suppress(DynafsError):
            return not self._store.chunk_size_bytes(self._chunk_id)
        return True

    async def _find(self, *, is_stripe_first: bool) -> ChunkBytes:
        """Try each possible form, and start over whenever the ring turns out to have changed."""
        first, second = (self._decode, self._read_copy) if is_stripe_first else (self._read_copy, self._decode)
        while True:
            view = self._cluster.view
            failures = dict[str, str]()
            may_be_coded = view.has_holders and (not self._size_bytes or is_codable(self._size_bytes))
            attempts = (first, second, first) if may_be_coded else (self._read_copy,)
            for read in attempts:
                try:
                    return await read()
                except ChunkUnavailable as error:
                    # A node lacks the chunk only if it has said so each time.
                    failures = error.failures | {
                        node: code
                        for node, code in failures.items()
                        if node not in error.failures or code not in HedgedChunkRead.LACKING
                    }
            await self._catch_up([node for node, code in failures.items() if code in HedgedChunkRead.LACKING])
            if self._cluster.view is view:
                raise ChunkUnavailable(self._chunk_id.hex(), failures)

    async def _catch_up(self, nodes: list[str]) -> None:
        """Adopt a newer ring if one of these nodes has one."""
        with suppress(DynafsError):  # a disk that cannot store the ring must not hide why the read has failed
            await self._cluster.catch_up([node for node in nodes if node != self._cluster.me])

    async def _read_copy(self) -> ChunkBytes:
        """Read the chunk or range from a whole replica, starting at the peer that was told to prefetch it."""
        cluster = self._cluster
        chunk_id = self._chunk_id
        hedge_s = self._latency.hedge_s
        if self._range is None:
            read = HedgedChunkRead(cluster, self._store, chunk_id, hedge_s)
        else:
            read = HedgedRangeRead(cluster, self._store, ReadChunk(chunk_id, *self._range), hedge_s)
        if chosen := self._prefetcher.chosen.get(chunk_id):
            read.begin_at(chosen)
        if cluster.view.has_holders:
            read.postpone(self._stripes.is_suspect)
        started_s = cluster.loop.time()
        body = await read.run()
        if chosen and read.source != chosen:
            self._prefetcher.give_up(chunk_id)
        if self._is_timed:
            self._latency.add(cluster.loop.time() - started_s)
        self.lacking = [Place(node, chunk_id) for node in read.lacking]
        return body

    async def _decode(self) -> ChunkBytes:
        """Reconstruct the chunk or range from erasure-coded fragments."""
        if self._size_bytes:
            start, stop = self._range or (0, self._size_bytes)
            origin = FragmentOrigin(self._chunk_id, self._size_bytes)
            return await self._stripes.decode_range(origin, start, stop, self.lacking)
        chunk = await self._stripes.decode(self._chunk_id, self.lacking)
        return chunk.body if self._range is None else chunk.body[slice(*self._range)]


async def make_fragment(sources: Sources, piece_id: bytes) -> ChunkBytes:
    """Read a fragment from its holder, or else rebuild it from the rest of its stripe or from a whole replica.

    The fragment is only returned; nothing is stored.

    Raises ChunkUnavailable.
    """
    cluster = sources.cluster
    store = sources.store
    with suppress(ChunkUnavailable):
        return await HedgedChunkRead(cluster, store, piece_id, sources.latency.hedge_s).run()
    try:
        chunk_id, body = await sources.stripes.decode(piece_id, [])
    except ChunkUnavailable:
        copy_id = await _id_of_copy(cluster, stripe_of(piece_id))
        if copy_id is None:
            raise
        chunk_id = copy_id
        body = await HedgedChunkRead(cluster, store, copy_id, sources.latency.hedge_s).run()
    fragments = await run_code(len(body), make_stripe, chunk_id, body)
    return fragments[slot_of(piece_id)].body


async def _id_of_copy(cluster: Cluster, stripe: bytes) -> bytes | None:
    """Look up the id of a stripe's chunk in the owners' Merkle leaves. Return None if none lists a whole replica.

    stripe: the prefix that the ids of a chunk and its fragments share. A fragment's id lacks the rest of the chunk's.
    """
    for node in cluster.owners(stripe):
        with suppress(DynafsError):
            answer = await cluster.call(node, ReadLeaves("chunks", (leaf_of(stripe),), stripe))
            for chunk_id, _ in reply_rows(answer.body, "item and digest"):
                if stripe_of(chunk_id) == stripe:
                    return chunk_id
    return None
