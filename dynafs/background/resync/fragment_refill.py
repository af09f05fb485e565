"""The job `fragments`: a node rebuilds the fragments that its disk has lost.

A "fill" is one pass that finds and restores the fragments missing from this node's slots.

Problem: an acknowledged stripe is complete, so fragments go missing only by damage. But no other node has the same
ones, so no comparison of hash trees shows it.

Rule: the node fills all its slots (`fill`) after each start, which covers a restored index and a lost segment, and
repeats that for every partition until it is complete. Between fills, the job replaces fragments that reads or
compaction have quarantined.

After the loss or rollback of a disk, a write that the old disk acknowledged may still be in progress, and a fill could
miss its stripe. So a fill "counts" only if it began after all such writes have timed out. The node still runs one at
once, which does most of the work, and reports that it is refilling until a fill that counts is complete.
"""

from dynafs.background.repair.transfer import Transfers
from dynafs.background.resync.fill import Fill
from dynafs.background.scrub.job import Scrubber
from dynafs.cluster.jobs.job import UNLIMITED, Job, JobRegistry
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.cluster import Cluster
from dynafs.config import HealingSettings
from dynafs.errors import RingChanged
from dynafs.local.ports import Store

#: The id (generation) of the data directory whose fragments were last refilled.
REFILLED_FACT = "fragments_refilled"


class FragmentRefill:
    """Keeps the slots of one node filled. In a ring without holders it never runs by itself."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        disk: DiskHistory,
        transfers: Transfers,
        scrubber: Scrubber,
        jobs: JobRegistry,
        settings: HealingSettings,
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._transfers = transfers
        self._scrubber = scrubber
        self._settings = settings
        self.job = jobs.add("fragments", self._run, None, UNLIMITED)
        #: whether a disk was lost and its fragments are not all restored yet
        self._is_lost = disk.is_lost and store.fact(REFILLED_FACT) != disk.generation.encode()
        self._begin()
        disk.observe(self._on_loss)

    def _begin(self) -> None:
        """Mark all partitions as unfilled, and schedule a run."""
        self._unfilled = set(range(self._cluster.view.partition_count))
        self._began_s = self._cluster.loop.time()
        self.wake()

    @property
    def _counts_from_s(self) -> float:
        """The earliest loop time at which a fill may begin and count. A peer with longer timeouts can postpone it."""
        return self._began_s + self._cluster.limits.after_loss_s if self._is_lost else self._began_s

    def _on_loss(self) -> None:
        self._is_lost = True
        self._begin()

    def wake(self) -> None:
        """Run soon: the ring or the peers that are up have changed."""
        self._retry_s = self._settings.anti_entropy_after_return_s
        if self._cluster.view.has_holders:
            self.job.run_soon(0 if self._is_lost else self._retry_s)

    @property
    def is_refilling(self) -> bool:
        """Whether fragments that were lost with a disk may still be missing."""
        return self._is_lost and self._cluster.view.has_holders

    def is_refilling_between(self, after: bytes, before: bytes) -> bool:
        """Return whether fragments that were lost with a disk may still be missing in a range of ids."""
        view = self._cluster.view
        first = view.partition_of(after.ljust(4, b"\0"))
        last = view.partition_of(before.ljust(4, b"\0"))
        return self._is_lost and not self._unfilled.isdisjoint(range(first, last + 1))

    async def _run(self, job: Job) -> None:
        """Fill the unfilled partitions, schedule a retry with backoff if any remain, and replace damaged fragments."""
        if not self._cluster.view.has_holders:
            return
        job.run_soon(self._settings.anti_entropy_interval_s)
        if job.is_requested and not self._is_lost:
            self._unfilled = set(range(self._cluster.view.partition_count))
        try:
            if self._unfilled or self._is_lost:
                await self._fill(job)
        except RingChanged:
            self.wake()
        finally:
            if self._unfilled or self._is_lost:
                wait_s = self._counts_from_s - self._cluster.loop.time()
                job.run_soon(wait_s if wait_s > 0 else self._retry_s)
                self._retry_s = min(2 * self._retry_s, self._settings.handoff_interval_s)
        await self._scrubber.retry_quarantined(job)

    async def _fill(self, job: Job) -> None:
        """Run one fill, and record its result unless it began too early to count. Raises RingChanged."""
        cluster = self._cluster
        began_s = self._cluster.loop.time()
        if self._is_lost:
            # Learn the current ring, which may assign other slots to this node.
            await cluster.catch_up([node for node in cluster.others if cluster.is_up(node)])
        view = cluster.view
        own = [partition for partition in self._unfilled if cluster.me in view.holders_of(partition)]
        incomplete = await Fill(job, cluster, self._store, self._transfers).run(own)
        if cluster.view is not view:
            raise RingChanged(cluster.view.version)
        if began_s < self._counts_from_s:
            job.run_soon(self._counts_from_s - cluster.loop.time())
            return
        self._unfilled = incomplete
        if self._is_lost and not incomplete:
            await self._store.put_fact(REFILLED_FACT, self._disk.generation.encode())
            # Another loss may have been noticed during that write.
            self._is_lost = bool(self._unfilled)
