"""The job `refill`: a fast first pass in which a node that lost its disk fetches its records and chunks.

Problem: the module `resync.refill` makes such a node safe to read from, but it must first wait for older requests to
end, and it copies only records, from every peer. Anti-entropy would bring the chunks, but late, from both ends at the
same time, and without reporting how far it is.

Rule: as soon as the loss is known, the node fetches each record from one peer (`bulk_copy`), then its chunks
(`tree_pull`). Correctness does not depend on this pass: afterwards `resync.refill` finds little left to copy, and
anti-entropy repairs what has failed. While the job runs, anti-entropy leaves the node alone, unless an operator has
paused the job. It resumes after a restart.
"""

import asyncio

from dynafs.background.anti_entropy.tree_comparison import TreeReader
from dynafs.background.repair.transfer import Merge, Transfers
from dynafs.background.resync.bulk_copy import BulkCopy
from dynafs.background.resync.record_stream import RecordStream
from dynafs.background.resync.tree_pull import TreePull
from dynafs.cluster.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.wire.messages.trees import TREE_KINDS
from dynafs.errors import RingChanged
from dynafs.local.ports import Store

#: Not empty from a loss until a run has ended.
DUE_FACT = "refill_due"
#: How long the job waits for further peers to connect.
CONNECT_S = 1.0
#: Pause between two checks of the connections.
LOOK_S = 0.02


class BulkRefill:
    """Fetches what one node has lost with its disk."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        disk: DiskHistory,
        transfers: Transfers,
        merge: Merge,
        records: RecordStream,
        jobs: JobRegistry,
    ) -> None:
        """Register the job, and schedule it if the disk was lost or a run was interrupted."""
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._transfers = transfers
        self._merge = merge
        self.job = jobs.add("refill", self._run, None, UNLIMITED)
        self.records = records
        self._is_due = False
        #: kinds of trees that the current run has yet to fetch
        self._kinds: list[str] = []
        disk.observe(self._schedule)
        if store.fact(DUE_FACT) or (disk.is_lost and disk.must_refill):
            self._schedule()

    def _schedule(self) -> None:
        self._is_due = True
        self.job.run_soon()

    @property
    def is_unfinished(self) -> bool:
        """Whether a run is due, under way or paused."""
        return self._is_due or bool(self._kinds)

    def is_fetching(self, kind: str) -> bool:
        """Return whether the current run has yet to finish fetching a kind of data, "records" or "chunks".

        A run that is queued behind the current one does not count, because it may not start for days.
        """
        return kind in self._kinds and not self.job.status.is_paused

    async def _run(self, job: Job) -> None:
        """Fetch the records and then the chunks, if a run is due."""
        if not self._is_due:
            return
        self._is_due = False
        self._kinds = list(TREE_KINDS)
        job.progress.begin("records", 1)
        try:
            await self._store.put_fact(DUE_FACT, b"1")
            await self._meet_peers()
            # A disk that went back in time has most of its records, and must get rid of deleted ones first.
            if self._disk.must_refill and not self._disk.is_rolled_back and not self._disk.is_unchecked_copy:
                await self._fetch_records(job)
            self._kinds.remove("records")
            await self._fetch_chunks(job)
            await self._store.put_fact(DUE_FACT, b"")
        finally:
            self._kinds.clear()

    async def _meet_peers(self) -> None:
        """Wait a moment for all sources, and learn from them which partitions this node owns."""
        deadline_s = self._cluster.loop.time() + CONNECT_S
        while self._cluster.loop.time() < deadline_s:
            if all(map(self._cluster.is_up, self._cluster.required)):
                break
            await asyncio.sleep(LOOK_S)
        await self._cluster.catch_up([node for node in self._cluster.others if self._cluster.is_up(node)])

    def _sources(self) -> dict[int, list[str]]:
        """Return {partition of this node: its other owners that are up}, without those that have none."""
        view = self._cluster.view
        me = self._cluster.me
        sources = {}
        for partition in range(view.partition_count):
            owners = view.owners_of(partition)
            if me not in owners:
                continue
            peers = [node for node in owners if node != me and self._cluster.is_up(node)]
            if peers:
                sources[partition] = peers
        return sources

    async def _fetch_records(self, job: Job) -> None:
        trees = TreeReader(job, self._cluster, self._store, self._transfers.window)
        await BulkCopy(job, self.records, trees).run(self._sources(), self._cluster.view.partition_count)

    async def _fetch_chunks(self, job: Job) -> None:
        """Pull the missing chunks, and start over if the ring changes."""
        partitions_of: dict[str, list[int]] = {}
        for partition, nodes in self._sources().items():
            for node in nodes:
                partitions_of.setdefault(node, []).append(partition)
        try:
            await TreePull(job, self._cluster, self._store, self._transfers, self._merge).run(["chunks"], partitions_of)
        except RingChanged:
            await self._fetch_chunks(job)
