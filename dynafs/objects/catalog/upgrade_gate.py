"""Keeps nodes that would ignore a feature out of a cluster that uses it."""

from contextlib import suppress

from dynafs.cluster.membership import RingConsensus
from dynafs.cluster.membership.cluster import Cluster
from dynafs.core.ring.transition import RingState
from dynafs.core.wire.features import GatedFeature
from dynafs.errors import NotSafe
from dynafs.objects.catalog.all_members import check_all_upgraded, drain_all_members


class UpgradeGate:
    """Sets the flag of a feature permanently. A node that learns it refuses older peers and cannot be downgraded."""

    def __init__(self, cluster: Cluster, consensus: RingConsensus) -> None:
        self._cluster = cluster
        self._consensus = consensus

    def is_enabled(self, feature: GatedFeature) -> bool:
        """Return whether this node has learned the flag."""
        return feature.flag.is_set(self._cluster.view.state)

    def may_be_enabled(self, feature: GatedFeature) -> bool:
        """Return whether the flag is set, or this node could have missed it."""
        return feature.flag.is_set(self._cluster.view.state) or not self._cluster.knows_confirmed_ring_states

    def check(self, feature: GatedFeature) -> None:
        """Raise NotSafe if the flag is not set, and a member is down or too old. Changes nothing."""
        if not self.is_enabled(feature):
            check_all_upgraded(self._cluster, _doing(feature), feature)

    async def require(self, feature: GatedFeature) -> None:
        """Set the flag at all members, unless it is set. Raises NotSafe, RingUndecided."""

        def with_flag(state: RingState) -> RingState:
            self.check(feature)
            return feature.flag.set(state)

        if self.is_enabled(feature):
            return
        self.check(feature)
        # A member counts as up for some seconds after it fails, and the flag cannot be taken back.
        await drain_all_members(self._cluster, _doing(feature), "")
        await self._consensus.amend(with_flag)
        with suppress(NotSafe):  # a member that misses it catches up; a change that cannot wait asks all again
            await drain_all_members(self._cluster, _doing(feature), "")


def _doing(feature: GatedFeature) -> str:
    return feature.flag.doing.format(feature=feature.name)
