"""Tracks whether this node has lost records that no peer could give back.

Such a loss is called a *gap*. It makes the chunks of living objects look unused, so garbage collection keeps all chunks
without a recorded delete (*orphans*) while a member's gap is open or lasting.

A gap has one of three states:

- `OPEN`: `DiskHistory` has reported the disk lost or outdated, or a new index has met old segments
  (`storage.recovery`). The node then *refills* its disk from its peers, and afterwards decides between the other two.
- `FILLED`: each of the node's partitions has another owner that lacks no records, so the refill has restored them.
- `LASTING`: all owners of some partition lack records. This is not judged again, since a member that joins later would
  look intact without having those records.
"""

import asyncio

from dynafs.background.garbage_collection.grace import Grace
from dynafs.background.garbage_collection.orphan_reports import ask_about_orphans
from dynafs.membership import DiskHistory
from dynafs.membership.cluster import Cluster
from dynafs.membership.facts import put_fact_soon
from dynafs.observe.supervision import cancel_and_wait, supervised
from dynafs.ports import Store
from dynafs.ports.progress import Doubt
from dynafs.ports.rows import GAP_FACT, Gap

#: Time between attempts to decide an open gap. It is short, since an operator may soon replace the next disk too.
LOOK_S = 1.0


class RecordGap:
    """Follows the gap of one node, and stores it."""

    def __init__(self, cluster: Cluster, store: Store, disk: DiskHistory, grace: Grace) -> None:
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._grace = grace
        state, _, since_s = (store.fact(GAP_FACT) or b"").decode().partition(" ")
        self.state = Gap(state or Gap.NONE)
        #: the running time of the last change
        self.since_s = float(since_s or 0)
        self._changed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        disk.observe(self._on_loss)
        if disk.loss_reason or (disk.is_lost and disk.must_refill):
            self._on_loss()

    def start(self) -> None:
        """Start watching."""
        self._task = supervised("watch for missing records", self._watch)

    async def close(self) -> None:
        """Stop watching."""
        await cancel_and_wait(self._task)

    def forget(self) -> None:
        """End a gap that has left no orphans."""
        self._set(Gap.NONE)

    def _on_loss(self) -> None:
        """Open a gap, unless the disk has lost only chunks. A lasting gap stays lasting."""
        # `progress.missing` is set if the disk is behind a write position that the node is known to have reached.
        if self._disk.loss_reason == Doubt.CHUNKS_BEHIND and self._disk.progress.missing is None:
            return
        self._set(Gap.LASTING if self.state is Gap.LASTING else Gap.OPEN)

    def _set(self, state: Gap) -> None:
        self.state = state
        self.since_s = self._grace.now_s()
        put_fact_soon(self._store, GAP_FACT, f"{state} {self.since_s}".encode())
        self._changed.set()

    async def _watch(self) -> None:
        """Try to decide an open gap at intervals, once the disk is refilled from its peers."""
        while True:
            self._changed.clear()
            if self.state is not Gap.OPEN:
                await self._changed.wait()
                continue
            if self._disk.is_complete:
                await self._judge()
            await asyncio.sleep(LOOK_S)

    async def _judge(self) -> None:
        """Declare the open gap filled or lasting. It stays open if the members' reports prove neither."""
        loss = self._disk.loss
        if loss.is_undone and not loss.is_outdated:
            # The node ran on another disk for a while, say after a failed mount. The real disk is back (`is_undone`),
            # and no client has written to the other one (not `is_outdated`).
            self._set(Gap.FILLED)
            return
        reports = (await ask_about_orphans(self._cluster)).replies
        if self._changed.is_set():
            return  # another loss was found meanwhile
        lacking = {node for node, report in reports.items() if report.lacks_records}
        intact = {node for node, report in reports.items() if report.is_complete} - lacking
        owner_sets = [owners for owners in self._cluster.view.owner_sets if self._cluster.me in owners]
        if any(owners <= lacking for owners in owner_sets):
            self._set(Gap.LASTING)
        elif all(owners & intact for owners in owner_sets):
            self._set(Gap.FILLED)
