"""Keeps nodes that would ignore policies out of a cluster that has some."""

from dataclasses import replace

from dynafs.core.access.policy import Policy
from dynafs.core.wire import features
from dynafs.objects.catalog.all_members import check_all_up
from dynafs.objects.catalog.upgrade_gate import UpgradeGate


class PolicySupport(UpgradeGate):
    """The gate as policies pass it. Until `features.POLICIES` is enabled, no bucket or key has a policy."""

    @property
    def has_older_members(self) -> bool:
        """Whether a member may run a release without policies."""
        cluster = self._cluster
        return not cluster.view.state.is_upgrade_final and bool(cluster.lacking(features.POLICIES, unknown="old"))

    def check_first_deny(self, holder: str) -> None:
        """Raise NotSafe while a member is down, since it may only be partitioned and would keep allowing requests.

        holder: names what gets the Deny in the error message.
        """
        check_all_up(self._cluster, f"adding the first Deny to {holder}")

    def check_storable(self, policy: Policy) -> None:
        """Raise NotSafe if `enable` would."""
        if policy.new_feature:
            self.check(_extension_in(policy))
        self.check(features.POLICIES)

    async def enable(self, policy: Policy | None = None) -> None:
        """Allow policies to be stored. Raises what `require` raises."""
        if policy and policy.new_feature:
            await self.require(_extension_in(policy))
        await self.require(features.POLICIES)


def _extension_in(policy: Policy) -> features.GatedFeature:
    return replace(features.POLICY_EXTENSIONS, name=f"{policy.new_feature} in a policy")
