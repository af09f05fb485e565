"""Newcomers: nodes with the cluster's secret that are not members of the ring yet."""

from dynafs.jobs.job import JobRegistry
from dynafs.membership import Gossip
from dynafs.membership.cluster import Cluster
from dynafs.membership.gossip import GossipMember, NodeInfo

#: Connected nodes remembered.
SEEN_MAX = 1000


class Newcomers:
    """Lists the nodes that wait to be added to the ring."""

    def __init__(self, cluster: Cluster, gossip: Gossip | None, jobs: JobRegistry) -> None:
        """gossip: None if it is disabled."""
        self._cluster = cluster
        self._gossip = gossip
        self._jobs = jobs
        self._seen: dict[str, None] = {}

    def note_seen(self, node: str) -> None:
        """Remember a node that has proved the secret and connected."""
        if node not in self._seen and len(self._seen) < SEEN_MAX:
            self._seen[node] = None
            # It may have connected because the ring is about to change.
            self._jobs.run_soon("ring")

    def kin(self, node: str) -> GossipMember | None:
        """Return the gossip entry of a node, if there is one."""
        return None if self._gossip is None else self._gossip.members.get(node)

    def wire_version(self, node: str) -> int:
        """Return the wire version of a member or a newcomer, 0 if it is unknown."""
        kin = self.kin(node)
        return self._cluster.membership.wire_version(node) or (kin.wire_version if kin else 0)

    @property
    def waiting(self) -> dict[str, str]:
        """Nodes outside the ring, {node: HOST:PORT, or empty if unknown}: all nodes in gossip, and those that have
        connected since this node started."""
        kin = {node: one.address for node, one in self._gossip.members.items()} if self._gossip is not None else {}
        found = {**dict.fromkeys(self._seen, ""), **kin}
        view = self._cluster.view
        return {
            node: address
            for node, address in sorted(found.items())
            if node not in view.nodes and not view.state.keys.is_expelled(node)
        }

    def running(self) -> list[str]:
        """Return the nodes outside the ring that gossip still lists. They serve clients, but no member calls them."""
        return [node for node in self.waiting if self.kin(node)]

    @property
    def joinable(self) -> dict[str, NodeInfo]:
        """The nodes to stage, with what they announce. Only gossip counts, so that all nodes give the same."""
        return {node: kin.info for node in self.waiting if (kin := self.kin(node)) and not kin.is_avoided}

    @property
    def waiting_machines(self) -> dict[str, list[str]]:
        """{machine: its nodes outside the ring}, as far as gossip shows them."""
        found: dict[str, list[str]] = {}
        for node in self.waiting:
            if (kin := self.kin(node)) and kin.info.machine:
                found.setdefault(kin.info.machine, []).append(node)
        return found
