"""Fill: a node makes the fragments of its own slots that it lacks. Refills and ring changes use it.

Rule: the node lists a range of ids at all its holders. It copies a fragment that another node has, and rebuilds any
other from four of its stripe, with the references of one of them. A stripe with fewer is what a failed write or a
delete has left, unless a holder that did not answer could complete it. Most gaps wait in a `fetch_queue` for the end
of the listing, and their partitions are then listed again.

A partition is complete when nothing has failed or is in doubt, and the holders of four slots have answered from intact
disks. With the version of a moving ring in each request, these reject every stripe that is still written by the old
table, so none is acknowledged behind the fill.
"""

import asyncio
import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import NamedTuple

from dynafs.background.repair.transfer import OfferedChunk, Transfers, offered_chunks
from dynafs.background.resync.fetch_queue import FetchQueue, Wanted
from dynafs.coordinator.chunk_reads import ChunkBytes, HedgedChunkRead
from dynafs.errors import ChunkMismatch, ChunkUnavailable, DynafsError, PeerError, RemoteProtocolError, RingChanged
from dynafs.files.manifest import split_ids
from dynafs.jobs.job import Job
from dynafs.jobs.tasks import gather_bounded
from dynafs.jobs.window import BATCHES_MAX, Move
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.ports import Store
from dynafs.replica.fragments import END
from dynafs.replica.references import PAGE_CHUNKS
from dynafs.ring import leaves_per_partition
from dynafs.ring.fragments import DATA_SLOTS, SLOTS, Place, fragment_id, slot_of, stripe_of
from dynafs.wire.erasure import encode
from dynafs.wire.messages.chunks import ReadChunk
from dynafs.wire.messages.fragments import ListedFragments, ListFragments

#: Neighbouring partitions that are listed together.
RUN_PARTITIONS = 16
#: A gap in the queue: a bit for each wanted slot, and for each slot the number of a node that has it, or -1.
_NOTE = struct.Struct(f">B{SLOTS}h")


class _Gap(NamedTuple):
    """The fragments of one stripe that this node lacks, and all that were listed."""

    wanted: list[bytes]
    listed: list[Place]

    @property
    def source(self) -> Place:
        """The fragment whose references are copied."""
        return next((one for one in self.listed if one.piece_id in self.wanted), self.listed[0])

    @property
    def reads(self) -> list[Place]:
        """The fragments that are copied, or most likely decoded."""
        copied = [one for one in self.listed if one.piece_id in self.wanted]
        by_slot = sorted(self.listed, key=lambda one: one.piece_id)
        return copied if len(copied) >= len(self.wanted) else by_slot[:DATA_SLOTS]

    def packed(self, numbers: Mapping[str, int]) -> Wanted:
        """Return the gap for the queue, with the first place of each fragment. numbers: of the nodes."""
        holders = {slot_of(piece_id): numbers[node] for node, piece_id in reversed(self.listed)}
        slots = sum({1 << slot_of(one) for one in self.wanted})
        return Wanted(self.wanted[0], _NOTE.pack(slots, *(holders.get(slot, -1) for slot in range(SLOTS))))

    @classmethod
    def unpacked(cls, queued: Wanted, nodes: Sequence[str]) -> "_Gap":
        """Return a gap from the queue, with its places sorted."""
        slots, *holders = _NOTE.unpack(queued.note)
        ids = [fragment_id(queued.piece_id, slot) for slot in range(SLOTS)]
        listed = sorted(Place(nodes[number], one) for number, one in zip(holders, ids, strict=True) if number >= 0)
        return cls([one for one in ids if slots >> slot_of(one) & 1], listed)


class Fill:
    """One fill by the current ring, on behalf of a job. Failures are noted there."""

    def __init__(self, job: Job, cluster: Cluster, store: Store, transfers: Transfers, ring_version: int = 0) -> None:
        """ring_version: that sources must have, 0 for any."""
        self._job = job
        self._cluster = cluster
        self._store = store
        self._transfers = transfers
        self._view = cluster.view
        self._window = transfers.window
        self._ring_version = ring_version
        self._incomplete: set[int] = set()
        #: the partitions with gaps in the queue
        self._queued: set[int] = set()
        #: {node: its number in the queue}
        self._numbers: dict[str, int] = {}
        #: {source: why its fragments could not be listed}
        self.errors: dict[str, DynafsError] = {}

    async def run(self, partitions: Iterable[int]) -> set[int]:
        """Fill these partitions; return those that are not complete. Raises RingChanged."""
        with closing(FetchQueue(self._job, self._cluster, self._store, self._window)) as queue:
            await self._fill_all(partitions, queue)
            await queue.drain(self._close_queued, lambda _, one: _Gap.unpacked(one, list(self._numbers)).reads)
        await self._fill_all(self._queued, None)
        return self._incomplete

    async def _fill_all(self, partitions: Iterable[int], queue: FetchQueue | None) -> None:
        runs = list(_runs(sorted(partitions)))
        self._job.progress.begin("fragments", sum(map(len, runs)))
        await gather_bounded((self._fill_run(run, queue) for run in runs), min(len(runs), BATCHES_MAX))

    async def _fill_run(self, run: range, queue: FetchQueue | None) -> None:
        view = self._view
        nodes = sorted({node for partition in run for node in view.holders_of(partition)})
        after = self._start_of(run.start)
        before = self._start_of(run.stop)
        while after < before:
            if (version := self._cluster.view.version) != view.version:
                raise RingChanged(version)
            replies, stripes = await self._list_all(nodes, ListFragments(after, before, self._ring_version))
            for partition in run:
                if not self._has_enough_sources(partition, replies):
                    self._postpone(partition, replies, "give them up with `dynafs ring recover`")
            end = min((reply.end for reply in replies.values()), default=before)
            gaps = [self._gap(stripe, listed, replies) for stripe, listed in stripes.items() if stripe < end]
            share = (_fraction(end) - _fraction(after)) * view.partition_count
            await self._close_all([gap for gap in gaps if gap.wanted], share, queue)
            after = end

    def _start_of(self, partition: int) -> bytes:
        count = self._view.partition_count
        return END if partition == count else (partition * leaves_per_partition(count)).to_bytes(2)

    async def _list_all(
        self, nodes: Sequence[str], request: ListFragments
    ) -> tuple[dict[str, ListedFragments], dict[bytes, list[Place]]]:
        """Return the replies, and {stripe: where its fragments are}."""
        replies: dict[str, ListedFragments] = {}
        stripes: dict[bytes, list[Place]] = {}

        async def list_at(node: str) -> None:
            try:
                answer = await self._window.call(self._job, partial(self._cluster.call, node, request, is_bulk=True))
                ids = listed_ids(request, answer.message, answer.body)
            except DynafsError as error:
                self._job.note(error)
                self.errors[node] = error
                return
            replies[node] = answer.message
            for piece_id in ids:
                stripes.setdefault(stripe_of(piece_id), []).append(Place(node, piece_id))

        await gather_bounded((list_at(node) for node in nodes if self._cluster.is_up(node)), len(nodes))
        return replies, stripes

    def _has_enough_sources(self, partition: int, replies: Mapping[str, ListedFragments]) -> bool:
        state = self._view.state
        holders = (state.reading_ring.holders or state.newest.holders)[partition]
        intact = [node for node in holders if node in replies and not replies[node].is_refilling]
        # If all have answered, waiting would bring nothing back.
        return len(intact) >= DATA_SLOTS or all(node in replies or node in state.lost for node in holders)

    def _gap(self, stripe: bytes, listed: list[Place], replies: Mapping[str, ListedFragments]) -> _Gap:
        places = self._view.slots(stripe)
        found = {one.piece_id for one in listed}
        wanted = [one.piece_id for one in places if one.node == self._cluster.me and one not in listed]
        if len(found) >= DATA_SLOTS or found.issuperset(wanted):
            return _Gap(wanted, listed)
        unseen = {piece_id for node, piece_id in places if node not in replies and self._may_return(node)}
        if len(found | unseen) >= DATA_SLOTS:
            self._postpone(self._view.partition_of(stripe), replies, "replace it")
        return _Gap([one for one in wanted if one in found], listed)

    def _postpone(self, partition: int, replies: Mapping[str, ListedFragments], remedy: str) -> None:
        self._incomplete.add(partition)
        node = min(set(self._view.holders_of(partition)) - replies.keys())
        self._job.note(
            PeerError(f"some chunks need the fragments on {node}; if it is permanently gone, {remedy}", node)
        )

    def _may_return(self, node: str) -> bool:
        ring = self._view.ring
        return (node in ring.zones and node not in ring.vacated) or self._cluster.is_up(node)

    async def _close_all(self, gaps: Sequence[_Gap], share: float, queue: FetchQueue | None) -> None:
        """share: of the job's progress."""
        if not gaps:
            self._job.progress.advance(share)
            return
        part = share / len(gaps)
        gaps_at: dict[str, list[_Gap]] = {}
        if queue is not None:
            direct = queue.split(len(gaps), part)
            await self._put_off(gaps[direct:], queue)
            gaps = gaps[:direct]
        for gap in gaps:
            gaps_at.setdefault(gap.source.node, []).append(gap)
        for node, some in gaps_at.items():
            for start in range(0, len(some), PAGE_CHUNKS):
                failed = await self._close_page(node, some[start : start + PAGE_CHUNKS], part)
                self._incomplete.update(self._view.partition_of(gap.wanted[0]) for gap in failed)

    async def _put_off(self, gaps: Sequence[_Gap], queue: FetchQueue) -> None:
        later: dict[str, dict[bytes, Wanted]] = {}
        for gap in gaps:
            # One holder sets the order for all: they have stored their fragments at the same time.
            gap.listed.sort()
            for node, _ in gap.listed:
                self._numbers.setdefault(node, len(self._numbers))
            later.setdefault(gap.source.node, {})[gap.source.piece_id] = gap.packed(self._numbers)
            self._queued.add(self._view.partition_of(gap.wanted[0]))
        await queue.add(later)

    async def _close_queued(self, node: str, run: Sequence[Wanted], part: float, turn: asyncio.Lock) -> None:
        nodes = list(self._numbers)
        await self._close_page(node, [_Gap.unpacked(one, nodes) for one in run], part, turn)

    async def _close_page(
        self, node: str, gaps: Sequence[_Gap], share: float, turn: asyncio.Lock | None = None
    ) -> Sequence[_Gap]:
        """Return the gaps that are left. The next listing shows whether their stripes were removed meanwhile."""
        try:
            ask = partial(offered_chunks, self._cluster, node, [gap.source.piece_id for gap in gaps])
            offered = await self._window.call(self._job, ask)
        except DynafsError as error:
            self._job.note(error)
            return gaps
        found = [(gap, offered[gap.source.piece_id]) for gap in gaps if gap.source.piece_id in offered]
        moves = (
            Move(partial(self._close, gap, one), len(gap.wanted) * one.size_bytes, SLOTS * one.size_bytes, share)
            for gap, one in found
        )
        failed = [found[number][0] for number in await self._window.run(self._job, moves, turn)]
        return failed + [gap for gap in gaps if gap.source.piece_id not in offered]

    async def _close(self, gap: _Gap, offered: OfferedChunk) -> int:
        for piece_id in gap.wanted:
            self._transfers.check_room(piece_id)
        try:
            bodies = await self._make(gap)
        except ChunkUnavailable as error:
            codes = set(error.failures.values())
            if ChunkMismatch.code not in codes or not codes.issubset(HedgedChunkRead.LACKING):
                raise
            # Its fragments decode to something else, and always will. One lost chunk must not hold up all others.
            self._job.note(error)
            return 0
        _, upload_id, key, _ = offered.references[0]
        puts = (
            self._store.put_chunk(one, upload_id, key, body, keeps_release=True, is_followed=True)
            for one, body in bodies.items()
        )
        await asyncio.gather(*puts)
        for piece_id in bodies:
            await self._transfers.copy_references(gap.source.node, offered, piece_id)
        self._job.status.mended += len(bodies)
        metrics.chunks_repaired.inc(len(bodies))
        return sum(map(len, bodies.values()))

    async def _make(self, gap: _Gap) -> dict[bytes, ChunkBytes]:
        """Return {wanted id: body}. Raises ChunkUnavailable."""
        sources = {piece_id: node for node, piece_id in gap.listed}
        if sources.keys() >= set(gap.wanted):
            with suppress(DynafsError):
                read = partial(self._cluster.call, is_bulk=True)
                return {one: (await read(sources[one], ReadChunk(one))).body for one in gap.wanted}
        chunk = await self._transfers.chunks.stripes.decode(gap.wanted[0], [])
        fragments = await self._transfers.compute(encode, *chunk)
        return {one: fragments[slot_of(one)] for one in gap.wanted}


def listed_ids(request: ListFragments, reply: ListedFragments, body: bytes | bytearray) -> tuple[bytes, ...]:
    """Return the ids in a reply. Raises RemoteProtocolError if it is malformed, or would be asked for again."""
    if not request.after < reply.end <= request.before:
        raise RemoteProtocolError("a list of fragments ends outside the requested range")
    return split_ids(bytes(body))


def _runs(partitions: Sequence[int]) -> Iterator[range]:
    """Yield ascending partitions as ranges of neighbours."""
    first = 0
    for after, partition in enumerate(partitions, 1):
        if after == len(partitions) or partitions[after] != partition + 1 or after - first == RUN_PARTITIONS:
            yield range(partitions[first], partition + 1)
            first = after


def _fraction(position: bytes) -> float:
    """Return the part of the hash space before a position."""
    return int.from_bytes(position[:4].ljust(4, b"\0")) / (1 << 32)
