"""Promises from before a ring change, which must not lead to a write after it.

Conditional writes use Paxos. An owner's promise is open while no version has reached its stamp. To "decide" a file is
to run a Paxos round that keeps its current value, after which no older proposal can take effect.

Problem: promises stay with the old owners when a partition moves. For example, conditional write A gets their promises,
but reaches only one node, which then goes down. Version B, which the old owners have promised to refuse, is copied to
the new owners, and clients read it. When the node returns, A replaces B, although A's condition never saw B.

Rule: before others copy from an owner during a ring change, it decides every file about which it has a promise above
its newest version. From then on, promises of both rings count (`coordinator.decision`).

Found by the model in `tests/suites/model`, rule 12; the simulator replays it (`promise-from-before-the-ring-changes`).
"""

import asyncio

from dynafs.background.repair.cold_rows import load_rows
from dynafs.cluster.coordinator.decision import Decider
from dynafs.cluster.coordinator.goal import Goal, keep
from dynafs.cluster.coordinator.lesser_quorums import upkeep_quorum
from dynafs.cluster.coordinator.records import ReplicatedRecords
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.replica.promises import PromiseBook
from dynafs.core.files import FileName
from dynafs.core.ring import file_hash
from dynafs.core.ring.view import RingView
from dynafs.errors import NotFound
from dynafs.local.ports import Store
from dynafs.local.storage.index.stored import stored_record
from dynafs.objects.catalog.buckets import Buckets

#: Promises read, and files decided, at the same time.
PAGE_KEYS = 32


class PromiseSettlement:
    """Settles the promises of one node during a ring change."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        promises: PromiseBook,
        decider: Decider,
        records: ReplicatedRecords,
        buckets: Buckets,
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._promises = promises
        self._decider = decider
        self._records = records
        self._buckets = buckets

    async def settle(self, view: RingView) -> None:
        """Decide the files with open promises, so that other nodes may copy from this one.

        This happens once for each ring version. Raises DynafsError; the next call begins again.
        """
        if self._promises.is_settled(view.version):
            return
        if view.state.is_recovery:
            # There may be no quorum to decide with, and no absent owner can bring back a write: they are all expelled.
            self._promises.note_settled(view.version)
            return
        after = b""
        while keys := await self._store.scan_promises(after, PAGE_KEYS):
            await load_rows(self._store.load_records, keys)
            await asyncio.gather(*(self._decide(key) for key in keys if self._is_open(key, view)))
            after = keys[-1]
        self._promises.note_settled(view.version)

    def _is_open(self, key: bytes, view: RingView) -> bool:
        """Return whether a file gets other owners, and a write that this node has promised may still take effect."""
        # `writers` returns two sets of owners if the file moves, and one if it does not.
        if len(view.writers(file_hash(key))) == 1:
            return False
        newest = stored_record(self._store.latest_record(key)).newest
        return newest is None or newest.stamp < self._promises.of(key)

    async def _decide(self, key: bytes) -> None:
        """Run a Paxos round for a file, unless its promise can no longer lead to a write."""
        name = FileName.from_key(key)
        try:
            policy = await self._buckets.quorum_of(name)
        except NotFound:
            return  # A deleted bucket: no request can reach the file any more.
        if policy.is_available:
            return
        owners = set(self._cluster.view.readers(file_hash(key)))
        if len(owners - self._buckets.made_without(name.file.bucket)) < policy.at(len(owners)).sources:
            return  # So many owners have been away since the bucket was made that no write got enough promises.
        policy = upkeep_quorum(self._cluster, key, policy)
        # A former owner has kept the promise but not the version. A needless new stamp is harmful on restored disks:
        # it puts an outdated version above those that they have lost.
        newest = (await self._records.read(key, policy)).newest
        if newest is None or newest.stamp < self._promises.of(key):
            await self._decider.decide(Goal(key, policy, keep, needs_new_stamp=True))
