"""The search for a chunk that may be stored as whole copies or as fragments.

Rule: try the likelier form, then the other, then the first again: a conversion may have ended in between. Before
failing, fetch the newest ring from the nodes that had nothing, and repeat if it is another.
"""

from contextlib import suppress
from typing import NamedTuple

from dynafs.coordinator.chunk_reads import ChunkBytes, HedgedChunkRead, HedgedRangeRead
from dynafs.coordinator.prefetch import Prefetcher
from dynafs.coordinator.stripes.coding import run_code
from dynafs.coordinator.stripes.read import StripeReader
from dynafs.errors import ChunkUnavailable, DynafsError
from dynafs.membership.cluster import Cluster
from dynafs.ports import Store
from dynafs.ring import leaf_of
from dynafs.ring.fragments import Place, is_codable, slot_of, stripe_of
from dynafs.timing.latency import HedgeDelay
from dynafs.wire.erasure import make_stripe
from dynafs.wire.fragments import FragmentOrigin
from dynafs.wire.messages.bulk import reply_rows
from dynafs.wire.messages.chunks import ReadChunk
from dynafs.wire.messages.trees import ReadLeaves


class Sources(NamedTuple):
    """What a search reads from."""

    cluster: Cluster
    store: Store
    stripes: StripeReader
    latency: HedgeDelay
    prefetcher: Prefetcher


class ChunkSearch:
    """One read of a chunk. lacking: afterwards, the places without a good piece of the form that was found."""

    def __init__(self, sources: Sources, chunk_id: bytes, size_bytes: int = 0, *, is_timed: bool = True) -> None:
        """size_bytes: of the chunk, 0 if unknown. is_timed: the read counts for the hedge delay."""
        self._cluster = sources.cluster
        self._store = sources.store
        self._stripes = sources.stripes
        self._latency = sources.latency
        self._prefetcher = sources.prefetcher
        self._chunk_id, self._size_bytes, self._is_timed = chunk_id, size_bytes, is_timed
        self._range: tuple[int, int] | None = None
        self.lacking: list[Place] = []

    async def whole(self, *, is_likely_coded: bool = False) -> ChunkBytes:
        """Return the verified chunk. Raises ChunkUnavailable, Overloaded."""
        return await self._find(is_stripe_first=is_likely_coded or self._expects_stripe())

    async def range(self, start: int, stop: int) -> memoryview:
        """Return its verified bytes from start to stop (exclusive). Raises like `whole`."""
        self._range = start, stop
        if expects_stripe := self._expects_stripe():
            origin = FragmentOrigin(self._chunk_id, self._size_bytes)
            if (part := await self._stripes.read_quarters(origin, start, stop, self.lacking)) is not None:
                return part
        # A holder that has no fragment most often means that there are none.
        return memoryview(await self._find(is_stripe_first=expects_stripe and not self.lacking))

    def _expects_stripe(self) -> bool:
        if not self._cluster.view.has_holders or not is_codable(self._size_bytes):
            return False
        with suppress(DynafsError):
            return not self._store.chunk_size_bytes(self._chunk_id)
        return True

    async def _find(self, *, is_stripe_first: bool) -> ChunkBytes:
        first, second = (self._decode, self._read_copy) if is_stripe_first else (self._read_copy, self._decode)
        while True:
            view, failures = self._cluster.view, dict[str, str]()
            may_be_coded = view.has_holders and (not self._size_bytes or is_codable(self._size_bytes))
            for read in (first, second, first) if may_be_coded else (self._read_copy,):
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
        with suppress(DynafsError):  # a disk that cannot store the ring must not hide why the read has failed
            await self._cluster.catch_up([node for node in nodes if node != self._cluster.me])

    async def _read_copy(self) -> ChunkBytes:
        cluster, chunk_id, hedge_s = self._cluster, self._chunk_id, self._latency.hedge_s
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
        if self._size_bytes:
            start, stop = self._range or (0, self._size_bytes)
            return await self._stripes.decode_range(
                FragmentOrigin(self._chunk_id, self._size_bytes), start, stop, self.lacking
            )
        body = (await self._stripes.decode(self._chunk_id, self.lacking)).body
        return body if self._range is None else body[slice(*self._range)]


async def make_fragment(sources: Sources, piece_id: bytes) -> ChunkBytes:
    """Return a fragment from a holder, else from the rest of its stripe or a whole copy. Raises ChunkUnavailable."""
    cluster, store = sources.cluster, sources.store
    with suppress(ChunkUnavailable):
        return await HedgedChunkRead(cluster, store, piece_id, sources.latency.hedge_s).run()
    try:
        chunk_id, body = await sources.stripes.decode(piece_id, [])
    except ChunkUnavailable:
        if (copy_id := await _id_of_copy(cluster, stripe_of(piece_id))) is None:
            raise
        chunk_id, body = copy_id, await HedgedChunkRead(cluster, store, copy_id, sources.latency.hedge_s).run()
    return (await run_code(len(body), make_stripe, chunk_id, body))[slot_of(piece_id)].body


async def _id_of_copy(cluster: Cluster, stripe: bytes) -> bytes | None:
    """Return the id of a stripe's chunk if an owner has a whole copy."""
    for node in cluster.owners(stripe):
        with suppress(DynafsError):
            answer = await cluster.call(node, ReadLeaves("chunks", (leaf_of(stripe),), stripe))
            for chunk_id, _ in reply_rows(answer.body, "item and digest"):
                if stripe_of(chunk_id) == stripe:
                    return chunk_id
    return None
