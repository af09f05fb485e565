"""What a process does when peers refuse it in favour of another process of its node (`duplicates`)."""

from collections.abc import Callable

from dynafs.core.wire.handshake import Hello
from dynafs.local.peers.connection import FramedConnection
from dynafs.local.peers.credentials import Credentials
from dynafs.local.peers.duplicates import IS_COPY, MUST_RESTART, Duplicates, address_checksum


class OwnClaim:
    """A copy declares itself to all peers, and the process at the listed address restarts if it has to."""

    def __init__(self, credentials: Credentials, duplicates: Duplicates, restart: Callable[[], None] | None) -> None:
        """Note where this node is listed, before it can put another address into the ring.

        restart: stops the node and starts it again; None if that is not supported.
        """
        self._credentials = credentials
        self._duplicates = duplicates
        self._restart = restart
        self._me = credentials.me.node
        self._listed = duplicates.listed_address(self._me)
        self._last_refuser = ""

    def note_refusal(self, peer: str, reason: str) -> None:
        """Act on the reason for which a peer has refused this process."""
        self._last_refuser = peer
        self._duplicates.note_refusal(self._me, reason)
        if MUST_RESTART in reason and self._restart is not None:
            self._restart()
        if reason.endswith(f"{IS_COPY} {self._listed}") and not self._credentials.me.lost_address:
            self._credentials.declare_copy(address_checksum(self._listed))
            # Peers that have admitted this process learn it from the next handshake.
            self._duplicates.disconnect_all()

    def note_connection(self, peer: Hello, connection: FramedConnection) -> None:
        """Stop reporting a refusal once that peer accepts a call, since its advice would now hit the wrong process."""
        if connection.dialled and peer.node == self._last_refuser:
            self._duplicates.forget_refusal(self._me)
