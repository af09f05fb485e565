"""Liveness: a peer is up while it has a working connection."""

from collections.abc import Callable, Mapping, Sequence

from dynafs.membership.ring_register import RingRegister
from dynafs.ring.view import RingView
from dynafs.wire.handshake import WIRE_VERSION


class Liveness:
    """The Membership port of a node that keeps connections to all members."""

    def __init__(
        self,
        me: str,
        register: RingRegister,
        is_peer_up: Callable[[str], bool],
        wire_versions: Callable[[], Mapping[str, int]],
    ) -> None:
        """is_peer_up: returns whether a peer has a connection for calls. wire_versions: returns {peer: the version of
        its last connection}, another object after each change."""
        self.me = me
        self._register, self._is_peer_up, self._wire_versions = register, is_peer_up, wire_versions
        #: the oldest version, and the ring and the versions that it is from
        self._oldest: tuple[int, RingView | None, Mapping[str, int]] = (0, None, {})
        self._avoided: frozenset[str] = frozenset()
        #: the nodes that have announced that they are going out of service
        self.draining: frozenset[str] = frozenset()

    def avoid(self, nodes: frozenset[str]) -> None:
        """Set the nodes that reads should try last although they can be called; replaces the previous set."""
        self._avoided = nodes

    def note_draining(self, nodes: frozenset[str]) -> None:
        """Set the nodes that announce that they drain; replaces the previous set."""
        self.draining = nodes

    def is_up(self, node: str) -> bool:
        """Return whether the node can be called. This node always can."""
        return node == self.me or self._is_peer_up(node)

    def wire_version(self, node: str) -> int:
        """Return the wire version of a node's last connection, 0 without one since this node started."""
        return WIRE_VERSION if node == self.me else self._wire_versions().get(node, 0)

    @property
    def oldest_wire_version(self) -> int:
        """The lowest wire version of the ring's nodes; 0 while one has not been connected since this node started."""
        view, versions = self._register.view, self._wire_versions()
        if self._oldest[1] is not view or self._oldest[2] is not versions:
            oldest = min(map(self.wire_version, view.nodes))
            self._oldest = oldest, view, versions
        return self._oldest[0]

    def nearest_first(self, nodes: Sequence[str]) -> list[str]:
        """Return the nodes in read order: this one, then live nodes, then nodes that are down. Among live nodes, those
        of this node's zone come first and avoided ones last. Ties keep the given order."""
        zones, avoided = self._register.view.zones, self._avoided
        zone = zones.get(self.me)
        return sorted(nodes, key=lambda n: (n != self.me, not self.is_up(n), n in avoided, zones.get(n) != zone))
