"""Outsiders: nodes that may run uploads, although a reclaim does not ask them, such as one that waits to join.

A node that stores a chunk here has had a handshake with this one. Its upload can outlast a restart of this node, so the
names of the nodes outside the ring are stored, and count after a start until their leases have ended.
"""

from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.local.ports import Store

OUTSIDERS_FACT = "outsiders"


class Outsiders:
    """The outsiders that one node has met."""

    def __init__(self, cluster: Cluster, store: Store) -> None:
        self._cluster = cluster
        self._store = store
        self._started_s = cluster.loop.time()
        self._stored = set((store.fact(OUTSIDERS_FACT) or b"").decode(errors="replace").split())
        self._met_before_start = self._stored
        cluster.limits.on_peers = self.note

    @property
    def exist(self) -> bool:
        """Whether an upload may run at a node that is out, or outside the ring."""
        return bool(self._names() or self._cluster.view.out) or not self._cluster.is_member

    def note(self) -> None:
        """Store the names if a handshake or a new ring has changed them."""
        names = self._names()
        if names != self._stored and self._cluster.is_member:
            self._stored = names
            put_fact_soon(self._store, OUTSIDERS_FACT, " ".join(sorted(names)).encode())

    def _names(self) -> set[str]:
        limits = self._cluster.limits
        met = set(limits.nodes)
        if self._cluster.loop.time() - self._started_s < limits.unreleased_grace_s:
            met |= self._met_before_start
        return met.difference(self._cluster.view.nodes)
