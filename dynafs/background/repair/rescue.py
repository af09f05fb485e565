"""The rescue guard: an old machine that is started again erases none of its files.

To "set the store aside" is to keep a copy of it in a folder of its own, from which `dynafs storage export` can recover
the files.

Problem: a node that was removed from the ring hands its data over to the owners and then erases it, or it could not
join again. But the owners refuse or ignore files that they take for deleted, and an operator may have started the old
machine precisely to recover those. Until it has heard from a peer, the node does not even know that it was removed.

Rule: a node removes no copy on the word of a peer whose ring it has not seen since its start. Beyond that:
- A node that was removed while it was absent sets its store aside before it erases anything.
- A node that has watched its own removal is up to date, so it sets its store aside only if an owner refuses a file.
- Neither collects chunks until all its records are handed over, because an owner may still refuse one.
- An old disk of a node that is still a member is set aside before it catches up. An export of that member leaves this
  folder out, whereas an export of a removed node includes its folder.

Alternatives: leaving refused records in place would need an exception in every job, and again after a rejoin.

Tested by the scenarios in `sim.scenarios.former_members`, and with real nodes in `tests/suites/recovery`.
"""

import asyncio
import shlex

from dynafs.cluster.membership import DiskHistory, RingConsensus, RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.core.ring.transition import RingState
from dynafs.errors import StoreError
from dynafs.local.observe.events import get_logger
from dynafs.local.observe.failures import LASTING, count_failure, end_failures
from dynafs.local.ports import Store

log = get_logger()

#: The highest ring epoch when the store was set aside. Joining again raises the epoch, so a node that is removed a
#: second time sets its store aside again.
KEPT_FACT = "kept_at_epoch"
_WORK = "set its old data aside"


class RescueGuard:
    """Decides when one node may remove copies that it does not own."""

    def __init__(
        self,
        cluster: Cluster,
        register: RingRegister,
        consensus: RingConsensus,
        store: Store,
        disk: DiskHistory,
        lost_writes: LostWrites,
    ) -> None:
        self._disk = disk
        self._lost_writes = lost_writes
        self._cluster = cluster
        self._register = register
        self._consensus = consensus
        self._store = store
        self._first_version = cluster.view.version
        #: whether this process has watched the ring change that removed the node, so that its data is up to date
        self._saw_leave = False
        #: held while the store is set aside
        self._lock = asyncio.Lock()
        self._is_old_disk_kept = False
        self._has_warned = False
        register.observe(self._on_ring_learned)

    def _on_ring_learned(self, before: RingState, after: RingState) -> None:
        me = self._cluster.me
        if me in before.nodes:
            self._saw_leave = before.next_ring is not None and before.version > self._first_version
        if me in after.away and me not in before.away and not self._disk.is_rolled_back:
            # An earlier copy lacks what was written up to this absence. A rolled-back disk has only just made its copy.
            self._is_old_disk_kept = False

    async def checked_peers(self) -> list[str]:
        """Return the peers that are up and whose ring this node has seen, asking them if needed. Raises StoreError."""
        if not self._register.is_admitted:
            # This node was expelled, and so were the peers that still talk to it; or they have another placement.
            return []
        up = [node for node in self._cluster.others if self._cluster.is_up(node)]
        if unchecked := [node for node in up if node not in self._consensus.heard_from]:
            await self._consensus.catch_up(unchecked)
        return [] if self._consensus.is_split else [node for node in up if node in self._consensus.heard_from]

    async def before_removal(self) -> None:
        """Set the store aside if this node was removed from the ring while absent. Call it before removing a copy.

        Raises StoreError, and nothing may be removed then.
        """
        if not self._cluster.is_member and not self._saw_leave:
            await self.keep()

    async def may_collect(self) -> bool:
        """Return whether a chunk that no member uses may be removed. Raises StoreError."""
        # While the alarm about lost writes is open, a member blocks garbage collection by refusing its scan for used
        # chunks. That scan asks no former member, so a former member checks its alarm here.
        if not self._cluster.is_member and (self._lost_writes.is_open or (await self._store.scan_records(b"", 1)).rows):
            return False
        await self.before_removal()
        return True

    async def keep(self) -> None:
        """Set the store of a former member aside, unless that is done. Raises StoreError."""
        async with self._lock:
            epoch = b"%d" % self._cluster.view.state.epoch_max
            if self._store.fact(KEPT_FACT) != epoch:
                await self._set_aside(is_former=True)
                await self._store.put_fact(KEPT_FACT, epoch)

    async def keep_old_disk(self) -> None:
        """Set aside the store of a member, once for each rollback of its disk or absence. Raises StoreError."""
        async with self._lock:
            if not self._is_old_disk_kept:
                await self._set_aside(is_former=False)
                self._is_old_disk_kept = True

    async def _set_aside(self, *, is_former: bool) -> None:
        """Set the store aside, and tell the operator how to export it, or why that failed. Raises StoreError."""
        try:
            path = await self._store.progress.set_aside(is_former=is_former)
        except StoreError as error:
            if not self._has_warned:
                self._has_warned = True
                log.warning("node.data_not_kept", reason=error.message)
            count_failure(_WORK, error.message, LASTING, "free space in its data directory, or check its disk")
            raise
        end_failures(_WORK)
        export = shlex.join(["dynafs", "storage", "export", path, "--to", "FOLDER"])
        log.warning("node.data_kept", path=path, export=export, discard=shlex.join(["rm", "-r", path]))
