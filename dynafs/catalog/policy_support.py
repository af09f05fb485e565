"""Keeps nodes that would ignore policies out of a cluster that has some."""

from contextlib import suppress

from dynafs.catalog.all_members import check_all_up, check_all_upgraded, drain_all_members, older_members
from dynafs.errors import NotSafe
from dynafs.membership import RingConsensus
from dynafs.membership.cluster import Cluster
from dynafs.ring.transition import RingState

_DOING = "storing the cluster's first policy"


class PolicySupport:
    """Sets the ring's flag `has_policies`. A node that learns it refuses older peers and cannot be downgraded."""

    def __init__(self, cluster: Cluster, consensus: RingConsensus) -> None:
        self._cluster, self._consensus = cluster, consensus

    @property
    def is_enabled(self) -> bool:
        """Whether this node has learned the flag."""
        return self._cluster.view.state.has_policies

    @property
    def may_be_enabled(self) -> bool:
        """Whether a bucket or key may have a policy."""
        return self.is_enabled or not self._cluster.knows_announcements

    @property
    def has_older_members(self) -> bool:
        """Whether a member may run a release without policies."""
        return not self._cluster.view.state.is_upgrade_final and bool(older_members(self._cluster))

    def check(self) -> None:
        """Raise NotSafe if policies are not enabled, and a member is down or too old for them."""
        if not self.is_enabled:
            check_all_upgraded(self._cluster, _DOING, "a policy")

    def check_first_deny(self, holder: str) -> None:
        """Raise NotSafe while a member is down: it may be cut off, and go on allowing. holder: for the message."""
        check_all_up(self._cluster, f"adding the first Deny to {holder}")

    async def enable(self) -> None:
        """Set the flag at all members, unless it is set. Raises NotSafe, RingUndecided."""

        def with_policies(state: RingState) -> RingState:
            self.check()
            return state.with_policies()

        if self.is_enabled:
            return
        self.check()
        # A member counts as up for some seconds after it fails, and the flag cannot be taken back.
        await drain_all_members(self._cluster, _DOING, "")
        await self._consensus.amend(with_policies)
        with suppress(NotSafe):  # a member that misses it allows less until it catches up; a Deny asks all again
            await drain_all_members(self._cluster, _DOING, "")
