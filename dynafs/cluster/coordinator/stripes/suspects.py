"""Holders that have just failed or been late. Requests do without them for a while, instead of each finding out."""

from collections.abc import Iterable

from dynafs.cluster.membership.cluster import Cluster

AVOIDED_S = 5.0


class Suspects:
    """The holders that one kind of request avoids."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        #: {node: loop time from which it is tried again}
        self._until_s: dict[str, float] = {}

    def add(self, nodes: Iterable[str]) -> None:
        """Avoid these nodes from now on."""
        self._until_s |= dict.fromkeys(nodes, self._cluster.loop.time() + AVOIDED_S)

    def __contains__(self, node: str) -> bool:
        """Return whether a node is down, overdue or avoided."""
        is_avoided = node in self._until_s and self._cluster.loop.time() < self._until_s[node]
        return is_avoided or node in self._cluster.patience.overdue or not self._cluster.is_up(node)
