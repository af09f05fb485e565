"""Which members hold records of this node's partitions although the ring sends them none?

The first owner of a partition must know of such strays before it removes tombstones.

Problem: a tombstone may go only if no node but the owners has a record of its file. An earlier ring may have left one
on any member, but asking all of them about each tombstone makes every node look up every delete in the cluster.

Rule: once all members have the same stable ring, only the owners and fallbacks of a partition receive its records. Any
other member whose tree then shows the partition empty stays without them, and need not be asked about single keys. A
survey needs the answers of all members. It counts for one request timeout, because a restored disk can bring strays
back: its node waits for three of the cluster's longest before it asks which tombstones are gone (`zombies`).
"""

import math

import msgspec

from dynafs.cluster.jobs.tasks import gather_bounded
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring import leaves_per_partition
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.core.wire.messages.ring import ReadRing
from dynafs.core.wire.messages.trees import CompareTrees
from dynafs.errors import PeerUnreachable, RingChanged
from dynafs.local.storage.index.merkle import RECORDS, SUM_SIZE_BYTES

#: Members that are asked at the same time.
NODES_AT_ONCE = 16


class StraySurvey:
    """Knows who may hold records of the partitions that one node owns first."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._view: RingView | None = None
        self._until_s = -math.inf
        self._holders: dict[int, list[str]] = {}

    async def holders(self, view: RingView) -> dict[int, list[str]]:
        """Return {partition: its owners, fallbacks, and the members that may have strays} for a stable ring.

        Raises DynafsError if a member does not answer or has another ring.
        """
        now_s = self._cluster.loop.time()
        if view is not self._view or now_s >= self._until_s:
            self._holders = await self._survey(view)
            self._view = view
            self._until_s = now_s + self._cluster.limits.survey_s
        return self._holders

    async def _survey(self, view: RingView) -> dict[int, list[str]]:
        """Compute `holders` by asking each member about the partitions of which it should have no records."""
        own_partitions = [
            partition for partition, owners in enumerate(view.ring.owners) if owners[0] == self._cluster.me
        ]
        holders = {partition: list(view.owners_and_fallbacks_of(partition)) for partition in own_partitions}

        async def ask(node: str) -> None:
            foreign = [partition for partition in own_partitions if node not in holders[partition]]
            for start in range(0, len(foreign), ROWS_MAX):
                for partition in await self._not_empty(node, foreign[start : start + ROWS_MAX], view):
                    holders[partition].append(node)

        if any(len(nodes) < len(view.nodes) for nodes in holders.values()):
            await self._check_rings(view)
            await gather_bounded(map(ask, view.nodes), NODES_AT_ONCE)
        return holders

    async def _check_rings(self, view: RingView) -> None:
        """Raise DynafsError unless all members are up and have this ring."""
        others = self._cluster.others
        if down := [node for node in others if not self._cluster.is_up(node)]:
            raise PeerUnreachable(down[0], "it is down")
        if view is self._view:
            return  # an earlier survey has seen this ring at all members
        for answer in await gather_bounded((self._cluster.call(node, ReadRing()) for node in others), NODES_AT_ONCE):
            if answer.message.version != view.version:
                raise RingChanged(answer.message.version)

    async def _not_empty(self, node: str, partitions: list[int], view: RingView) -> list[int]:
        """Return the partitions in which a node has records, by comparing its Merkle tree with an empty one."""
        span = leaves_per_partition(view.partition_count)
        empty_sums = [((partition * span).to_bytes(2, "big"), bytes(SUM_SIZE_BYTES)) for partition in partitions]
        answer = await self._cluster.call(node, CompareTrees(RECORDS, span), msgspec.msgpack.encode(empty_sums))
        return [partitions[row] for row in answer.message.rows if 0 <= row < len(partitions)]
