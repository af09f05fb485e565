"""Keeps nodes that would ignore policies out of a cluster that has some."""

from operator import attrgetter

from dynafs.access.policy import Policy
from dynafs.catalog.all_members import check_all_up, older_members
from dynafs.catalog.upgrade_gate import WIRE_6, RingFlag, UpgradeGate
from dynafs.membership import RingConsensus
from dynafs.membership.cluster import Cluster
from dynafs.ring.transition import RingState
from dynafs.wire.ring import VARIABLE_N_SINCE

_FLAG = RingFlag(
    VARIABLE_N_SINCE, attrgetter("has_policies"), RingState.with_policies, "storing the cluster's first policy"
)


class PolicySupport(UpgradeGate):
    """The gate of the ring's flag `has_policies`. Without the flag, no bucket or key has a policy."""

    def __init__(self, cluster: Cluster, consensus: RingConsensus) -> None:
        super().__init__(cluster, consensus, _FLAG)
        self._wire_6 = UpgradeGate(cluster, consensus, WIRE_6)

    @property
    def has_older_members(self) -> bool:
        """Whether a member may run a release without policies."""
        return not self._cluster.view.state.is_upgrade_final and bool(older_members(self._cluster))

    def check_first_deny(self, holder: str) -> None:
        """Raise NotSafe while a member is down: it may be cut off, and go on allowing. holder: for the message."""
        check_all_up(self._cluster, f"adding the first Deny to {holder}")

    def check_storable(self, policy: Policy) -> None:
        """Raise NotSafe if `enable` would."""
        if policy.new_feature:
            self._wire_6.check(f"{policy.new_feature} in a policy")
        self.check("a policy")

    async def enable(self, policy: Policy | None = None) -> None:
        """Allow policies to be stored. Raises what `require` raises."""
        if policy and policy.new_feature:
            await self._wire_6.require(f"{policy.new_feature} in a policy")
        await self.require("a policy")
