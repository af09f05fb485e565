"""Copies the records and chunks that a node lacks from its peers, the "sources". Refills and ring changes use it.

The node compares its Merkle trees with those of the sources, and works on the differing leaves in concurrent batches
while the comparison goes on. What several sources have is fetched once, and they share the load; if one fails, the next
is asked. Records are merged, and chunks are verified when they are stored. A partition is complete for a source when
everything that the source listed is durable here.

Two shortcuts speed up a large pull. If most records are missing, they are streamed (`bulk_copy`). Most chunks wait in a
`fetch_queue`, to be read in disk order. Either may miss something, so the comparison is repeated afterwards.
"""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import partial
from typing import NamedTuple

from dynafs.background.anti_entropy.tree_comparison import Rows, TreeReader, place_of
from dynafs.background.anti_entropy.tree_descent import Ranges
from dynafs.background.repair.cold_rows import load_rows
from dynafs.background.repair.transfer import Merge, OfferedChunk, Transfers, offered_chunks, pull_record
from dynafs.background.resync.bulk_copy import BulkCopy
from dynafs.background.resync.fetch_queue import FetchQueue, Wanted
from dynafs.background.resync.record_stream import RecordStream
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.jobs.window import Move
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.replica.references import PAGE_CHUNKS
from dynafs.core.ring.fragments import Place
from dynafs.core.wire.messages.records import PulledRecords
from dynafs.core.wire.records import record_digest
from dynafs.errors import ChunkMissing, DynafsError, Promised, RingChanged
from dynafs.local.ports import Store

#: If about this many records are missing, and more than are here, they are streamed.
STREAMED_MIN = 1000
#: A dummy value in the store. Writing it forces a sync of all earlier writes.
SYNC_FACT = "pull_synced"


class _MostAreMissing(Exception):
    """Ends a comparison of records in favour of a stream."""


class _Entry(NamedTuple):
    """An entry of a Merkle tree leaf.

    item: a record's key, or a chunk's id.
    digest: the record's digest, empty for a chunk.
    """

    item: bytes
    digest: bytes


class TreePull:
    """One pull, on behalf of a job. Failures are noted there."""

    def __init__(
        self,
        job: Job,
        cluster: Cluster,
        store: Store,
        transfers: Transfers,
        merge: Merge,
        ring_version: int = 0,
        stream: RecordStream | None = None,
    ) -> None:
        """Prepare a pull under the current ring.

        merge: merges a peer's record into the local one.
        ring_version: the ring version that sources must have, 0 for any.
        stream: if given, it is used at most once, when most records turn out to be missing.
        """
        self._stream = stream
        self._job = job
        self._cluster = cluster
        self._transfers = transfers
        self._merge = merge
        self._store = store
        self._view = cluster.view
        self._window = transfers.window
        self._trees = TreeReader(job, cluster, store, transfers.window, ring_version)
        #: {source: partitions in which something could not be copied}
        self._failed: dict[str, set[int]] = {}
        #: {source: why its contents could not be listed}
        self.errors: dict[str, DynafsError] = {}

    async def run(self, kinds: Sequence[str], sources: Mapping[str, Sequence[int]]) -> dict[str, list[int]]:
        """Pull what is missing, and return {source: its complete partitions}. Raises RingChanged, StoreError.

        kinds: the trees to compare, "records" or "chunks" or both.
        sources: {source: the partitions to pull from it}.
        """
        self._failed = {node: set() for node in sources}
        for kind in kinds:
            asked = {node: partitions for node, partitions in sources.items() if node not in self.errors}
            # Show the new phase in the status at once, although its amount of work is not known yet.
            self._job.progress.begin(kind, sum(map(len, asked.values())))
            if kind == "records":
                await self._pull_records(asked)
                await self._wait_for_sync()
                continue
            has_used_queue = await self._pull_in_order(asked)
            if has_used_queue:
                # Compare again without a queue, to fetch whatever it has lost.
                await self._trees.in_batches(kind, asked, self._pull_leaves, self._give_up)
        return {
            node: [
                partition for partition in partitions if node not in self.errors and partition not in self._failed[node]
            ]
            for node, partitions in sources.items()
        }

    async def _pull_records(self, sources: Mapping[str, Sequence[int]]) -> None:
        """Pull the differing records. If most are missing, stream them first and then compare again."""
        try:
            await self._trees.in_batches("records", sources, self._pull_leaves, self._give_up)
        except _MostAreMissing:
            stream = self._stream
            self._stream = None
            assert stream is not None
            # The stream needs the inverse of `sources`: {partition: the sources that have it}.
            holders: dict[int, list[str]] = {}
            for node in (source for source in sources if source not in self.errors):
                for partition in sources[node]:
                    holders.setdefault(partition, []).append(node)
            copy = BulkCopy(self._job, stream, self._trees, self._on_page)
            await copy.run(dict(sorted(holders.items())), self._view.partition_count)
            await self._pull_records(sources)

    async def _wait_for_sync(self) -> None:
        """Sync all records: the trees also show those whose sync is pending or has failed. Raises StoreError."""
        if self._store.unwritten_keys():
            await self._store.put_fact(SYNC_FACT, b"")

    async def _on_page(self, _node: str, _reply: PulledRecords) -> None:
        self._check_ring()

    def _check_ring(self) -> None:
        if self._cluster.view.version != self._view.version:
            raise RingChanged(self._cluster.view.version)

    async def _pull_in_order(self, sources: Mapping[str, Sequence[int]]) -> bool:
        """Pull chunks through a queue; return whether it was used, so that some may be missing unnoticed."""
        with closing(FetchQueue(self._job, self._cluster, self._store, self._window)) as queue:
            await self._trees.in_batches("chunks", sources, partial(self._pull_leaves, queue=queue), self._give_up)
            # The lambda tells the queue what each fetch will read, so that sources can read ahead. For a whole chunk,
            # that is just the chunk itself at its source.
            await queue.drain(self._take_run, lambda node, wanted: [Place(node, wanted.piece_id)])
            return queue.count > 0

    async def _take_run(
        self, node: str, run: Sequence[Wanted], progress_each: float, source_lock: asyncio.Lock
    ) -> None:
        """Fetch a run from the queue: chunks that follow each other on the source's disk."""
        await self._take_chunks(node, [_Entry(wanted.piece_id, b"") for wanted in run], progress_each, source_lock)

    def _give_up(self, node: str, error: DynafsError) -> None:
        self._job.note(error)
        self.errors[node] = error

    async def _pull_leaves(self, kind: str, batch: Ranges, queue: FetchQueue | None = None) -> None:
        """Fetch or queue the entries that this node lacks in a batch of leaves. Raises _MostAreMissing, RingChanged."""
        self._check_ring()
        holders: dict[_Entry, list[str]] = {}
        leaves = (await self._trees.read_all(kind, batch, self._give_up)).values()
        for leaf in leaves:
            for node, rows in leaf.theirs.items():
                for entry in _lacking(leaf.own, rows):
                    holders.setdefault(entry, []).append(node)
        if not holders:
            self._job.progress.advance(batch.part)
            return
        # The batch is a sample of the whole pull, and `batch.part` is its fraction of that.
        threshold = STREAMED_MIN * batch.part
        are_many = kind == "records" and 0 < threshold <= len(holders)
        if are_many and self._stream is not None and len(holders) > sum(len(leaf.own) for leaf in leaves):
            raise _MostAreMissing
        progress_each = batch.part / len(holders)
        if queue is not None:
            later: dict[str, dict[bytes, Wanted]] = {}
            # The queue lets a few chunks be fetched at once, so that data moves during a long comparison. The rest
            # leave `holders`, and are queued at every source that has them.
            immediate_count = queue.split(len(holders), progress_each)
            for entry in list(holders)[immediate_count:]:
                for node in holders.pop(entry):
                    later.setdefault(node, {})[entry.item] = Wanted(entry.item)
            await queue.add(later)
        await self._take_all(kind, holders, progress_each)

    async def _take_all(self, kind: str, holders: Mapping[_Entry, list[str]], progress_each: float) -> None:
        """Fetch each entry, trying one of its holders per round, and note the partitions of those that fail.

        holders: {entry: the sources that have it}. The lists are emptied.
        progress_each: the job's progress for each entry, which only the first round reports.
        """
        failed: dict[_Entry, list[str]] = {}
        while holders:
            assigned = _take_turns(holders)
            take = self._take_records if kind == "records" else self._take_chunks
            outcomes = await gather_bounded(
                (take(node, entries, progress_each) for node, entries in assigned.items()), len(assigned)
            )
            for node, outcome in zip(assigned, outcomes, strict=True):
                for entry, is_done in outcome.items():
                    if is_done:
                        holders[entry].clear()
                        failed.pop(entry, None)
                    else:
                        failed.setdefault(entry, []).append(node)
            holders = {entry: nodes for entry, nodes in holders.items() if nodes}
            progress_each = 0.0
        for entry, nodes in failed.items():
            for node in nodes:
                self._failed[node].add(self._view.partition_of(place_of(kind, entry.item)))

    async def _take_records(self, node: str, entries: Sequence[_Entry], progress_each: float) -> dict[_Entry, bool]:
        """Merge a source's records into the local ones, advancing the job by `progress_each` for each.

        Returns {entry: whether it was copied}, without the entries that the source no longer has.
        """
        outcome: dict[_Entry, bool] = {}
        moves = (Move(partial(self._take_record, node, entry, outcome), progress=progress_each) for entry in entries)
        failed = await self._window.run(self._job, moves)
        return outcome | {entries[index]: False for index in failed}

    async def _take_record(self, node: str, entry: _Entry, outcome: dict[_Entry, bool]) -> int:
        """Merge one record and return its size. Mark it as copied in `outcome` if it is the one that was listed."""
        await load_rows(self._store.load_records, [entry.item])
        try:
            data = await pull_record(self._cluster, self._merge, node, entry.item)
        except Promised as error:
            if not self._view.state.is_recovery:
                raise
            # An unfinished conditional write blocks the record. Only a quorum can settle that write, and there may be
            # none until the ring has recovered from its lost members.
            self._job.note(error)
            return 0
        self._job.status.mended += 1
        # Another record than the listed one says nothing about the copies of the other sources.
        if record_digest(data) == entry.digest:
            outcome[entry] = True
        return len(data)

    async def _take_chunks(
        self, node: str, entries: Sequence[_Entry], progress_each: float, source_lock: asyncio.Lock | None = None
    ) -> dict[_Entry, bool]:
        """Copy chunks and their references from a source; otherwise like `_take_records`.

        source_lock: keeps the reads of two runs from alternating, which would make the source's disk seek.
        """
        outcome: dict[_Entry, bool] = {}
        for start in range(0, len(entries), PAGE_CHUNKS):
            page = entries[start : start + PAGE_CHUNKS]
            try:
                ask = partial(offered_chunks, self._cluster, node, [entry.item for entry in page])
                offered = await self._window.call(self._job, ask)
            except DynafsError as error:
                self._job.note(error)
                outcome |= dict.fromkeys(page, False)
                offered = {}
            # Without any reference, the source has removed the chunk since it was listed.
            available = [(entry, offered[entry.item]) for entry in page if entry.item in offered]
            self._job.progress.advance(progress_each * (len(page) - len(available)))
            moves = (
                Move(
                    partial(self._take_chunk, node, entry, offer, outcome),
                    offer.size_bytes,
                    offer.memory_bytes,
                    progress=progress_each,
                )
                for entry, offer in available
            )
            for index in await self._window.run(self._job, moves, source_lock):
                failed_entry, _ = available[index]
                outcome[failed_entry] = False
        return outcome

    async def _take_chunk(self, node: str, entry: _Entry, offered: OfferedChunk, outcome: dict[_Entry, bool]) -> int:
        try:
            size_bytes = await self._transfers.fetch_chunk(self._job, node, offered)
        except ChunkMissing:
            return 0  # collected here in the meantime
        outcome[entry] = True
        return size_bytes


def _lacking(own: Rows, theirs: Rows) -> list[_Entry]:
    return [_Entry(item, digest) for item, digest in theirs.items() if own.get(item) != digest]


def _take_turns(holders: Mapping[_Entry, list[str]]) -> dict[str, list[_Entry]]:
    """Assign each entry to one of its holders, round-robin, and take that holder off the entry's list."""
    assigned: dict[str, list[_Entry]] = {}
    for number, (entry, nodes) in enumerate(holders.items()):
        holder = nodes.pop(number % len(nodes))
        assigned.setdefault(holder, []).append(entry)
    return assigned
