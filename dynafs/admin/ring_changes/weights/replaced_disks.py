"""A machine's disk that is replaced by one of another size gets a new weight; one of the same size keeps the old.

The size of a dead disk cannot be asked for, so each node remembers those of its machine. A node has a new key on a new
disk. A file system that grows keeps the key, and so its weight.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import NamedTuple

import msgspec

from dynafs.admin.ring_changes.staging import RingChanges
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.cluster.membership.ring_consensus import RingConsensus
from dynafs.core.ring.change import Change
from dynafs.core.ring.transition import Step
from dynafs.core.ring.weights import is_about, newcomer_weight
from dynafs.errors import ChangeRefused
from dynafs.local.ports import Store

DISKS_FACT = "machine_disks"


class _Disk(NamedTuple):
    key: bytes
    size_bytes: int


class ReplacedDisks:
    """Notices replaced disks of this node's machine."""

    def __init__(self, cluster: Cluster, consensus: RingConsensus, changes: RingChanges, store: Store) -> None:
        self._cluster = cluster
        self._consensus = consensus
        self._changes = changes
        self._store = store
        self._known: dict[str, _Disk] = {}

    async def follow(self, keys: Mapping[str, bytes]) -> None:
        """Weigh the disks that are new.

        keys: the keys of the machine's running members, in an order that is the same on all of them.

        Raises DynafsError.
        """
        known = self._known = self._known or self._stored()
        new = [node for node, key in keys.items() if node not in known or known[node].key != key]
        if not new or not (systems := await self._changes.weigher.file_systems(new)):
            return
        found = {node: _Disk(keys[node], one.size_bytes) for node, one in systems.items()}
        resized = [
            node for node in found.keys() & known if not is_about(found[node].size_bytes, known[node].size_bytes)
        ]
        leader = next((node for node in keys if node not in new and self._cluster.is_up(node)), None)
        if resized and leader == self._cluster.me:
            if self._consensus.state.step is not Step.STABLE:
                return
            await self._reweigh(resized, new)
        known.update(found)
        put_fact_soon(self._store, DISKS_FACT, msgspec.msgpack.encode(known))

    def _stored(self) -> dict[str, _Disk]:
        with suppress(msgspec.DecodeError):
            return msgspec.msgpack.decode(self._store.fact(DISKS_FACT) or b"", type=dict[str, _Disk])
        return {}

    async def _reweigh(self, resized: Collection[str], new: Collection[str]) -> None:
        """Leave it to the operator if other changes are staged or the data would not fit; the status then advises."""
        state = self._consensus.state
        members = state.ring.members
        sizes = await self._changes.weigher.sizes(members)
        others = [one for one in members if one.node not in new]
        due = {one: newcomer_weight(one, others, sizes) for one in members if one.node in resized and one.node in sizes}
        changes = tuple(Change("weight", one.node, weight=due[one]) for one in due if due[one] != one.weight)
        if not changes or state.staged not in ((), changes):
            return
        if not state.staged:
            state, _ = await self._changes.staging(state, changes)
            await self._consensus.propose(state)
        try:
            await self._changes.commit(state, None)
        except ChangeRefused:
            await self._consensus.propose(state.cleared())
