"""The real pool and listener of one simulated life, for worlds whose links have a rate."""

import asyncio
from collections.abc import Sequence

from dynafs.config import Settings
from dynafs.core.wire.handshake import WIRE_VERSION, Hello
from dynafs.core.wire.messages.positions import KnownPosition
from dynafs.local.peers import PeerListener, PeerPool
from dynafs.local.peers.announced_limits import AnnouncedLimits
from dynafs.local.peers.credentials import Credentials
from dynafs.local.ports import Clock, RequestHandler


class TcpPeers(PeerPool):
    """Has what the simulator uses of SimPeers."""

    def __init__(self, settings: Settings, peers: Sequence[str], clock: Clock, announced: AnnouncedLimits) -> None:
        self._settings = settings
        self._addresses = {peer: f"{peer}:1" for peer in peers}
        hello = Hello(WIRE_VERSION, settings.cluster.id, settings.node.name, "control", b"ring")
        self._credentials = Credentials(hello, [b"secret"], clock)
        self._credentials.announced = announced
        super().__init__(self._credentials, {}, settings.timeouts, clock, settings.limits.peer_calls_max)

    def start(self, handler: RequestHandler) -> None:
        """Serve requests with this handler, and connect to all peers."""
        settings = self._settings
        self.handler = handler
        self._listener = PeerListener(
            self._credentials,
            settings.timeouts,
            lambda *request: self.handler(*request),  # noqa: PLW0108  may be replaced
            lambda peer, _: self.hurry(peer.node),
            settings.limits.receive_bytes,
            links=self.links,
        )
        self._listening = asyncio.create_task(self._listener.start(f"{settings.node.name}:1"))
        self.introduce(self._addresses)

    async def dismiss_callers(self, timeout_s: float) -> None:
        """See `PeerListener.dismiss_callers`."""
        await self._listener.dismiss_callers(timeout_s)

    @property
    def call_count(self) -> int:
        """The number of running calls on the busiest connection."""
        return max((one.call_count for peer in self._addresses for one in self.connections_to(peer)), default=0)

    @property
    def open_count(self) -> int:
        """The number of running calls, without position reports, which never end."""
        calls = (call for peer in self._addresses for one in self.connections_to(peer) for call in one.calls.values())
        return sum(call.expected is not KnownPosition for call in calls)

    def unsent_bytes(self, peer: str) -> int:
        """Return the bytes of requests to a peer that wait in this process."""
        return sum(one.unsent_bytes for one in self.connections_to(peer))
