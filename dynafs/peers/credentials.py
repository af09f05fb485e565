"""Credentials: make the handshakes of the connections that a node opens and accepts, and judge the peers."""

from collections.abc import Callable, Sequence

import msgspec

from dynafs.config import PeerSettings
from dynafs.errors import RemoteProtocolError
from dynafs.ports import Clock
from dynafs.wire.handshake import SEALED_SINCE, CallerHandshake, Hello, ListenerHandshake
from dynafs.wire.handshake_messages import HandshakeMessage, PlainHello, Refusal
from dynafs.wire.handshake_v3 import PlainCaller, PlainListener
from dynafs.wire.identity import Identity
from dynafs.wire.ring import VARIABLE_N_SINCE

#: Of private keys and nonces, each for one connection.
RANDOM_SIZE_BYTES = 32
#: Called with a node, its key (None if its wire version has none), and whether it proved the present secret. Returns
#: why to refuse it, or an empty string.
Judge = Callable[[str, bytes | None, bool], str]
Handshake = CallerHandshake | ListenerHandshake | PlainCaller | PlainListener


class Credentials:
    """What one node proves itself with, and expects of its peers."""

    def __init__(
        self,
        me: Hello,
        secrets: Sequence[bytes],
        clock: Clock,
        settings: PeerSettings = PeerSettings(),  # noqa: B008  frozen
        identity: Identity | None = None,
        judge: Judge = lambda *_: "",
    ) -> None:
        """me: lane and path are filled in per connection, seal by the settings, key by the identity. secrets: of the
        cluster, the present one first; the others are accepted and tried, too, while they are replaced."""
        self.me = msgspec.structs.replace(me, seal=settings.seal, key=b"" if identity is None else identity.key)
        self._secrets, self._clock, self._identity, self._judge = tuple(secrets), clock, identity, judge
        can_seal = me.wire_version >= SEALED_SINCE
        self._allows_version_3 = settings.allow_wire_version_3 or not can_seal
        #: what can be tried, the best first: (whether the connection is sealed, secret)
        self._attempts = [(True, secret) for secret in self._secrets if can_seal]
        if self._allows_version_3:
            self._attempts.append((False, self._secrets[0]))
        #: returns the version of the ring by which the judge decides
        self.ring_version: Callable[[], int] = lambda: 0
        #: returns whether the cluster holds data that nodes before `VARIABLE_N_SINCE` would damage
        self.is_upgrade_final: Callable[[], bool] = lambda: False
        #: called when a peer refuses this node's key
        self.on_key_refused: Callable[[Hello, Refusal], None] = lambda *_: None
        #: called with every peer that this node accepts, even if that peer then refuses this node
        self.on_accepted: Callable[[Hello], None] = lambda _: None
        #: {callee: number of the next attempt}, 0 for others
        self._next: dict[str, int] = {}

    def calling(self, callee: str, lane: str) -> CallerHandshake | PlainCaller:
        """Return the handshake of a connection to be opened. callee: the node expected there, empty for any."""
        hello = msgspec.structs.replace(self.me, lane=lane, ring_version=self.ring_version())
        random_bytes = self._clock.random_bytes(RANDOM_SIZE_BYTES)
        is_sealed, secret = self._attempts[self._next.get(callee, 0)]
        if is_sealed:
            return CallerHandshake(secret, random_bytes, hello, callee, self._identity)
        return PlainCaller(secret, random_bytes, hello, callee)

    def note_refusal(self, callee: str, refused: CallerHandshake | PlainCaller) -> None:
        """A node refused a handshake: try the next kind with it, if there is another one."""
        number = self._attempts.index((isinstance(refused, CallerHandshake), refused.secret))
        self._next[callee] = (number + 1) % len(self._attempts)
        if isinstance(refused, CallerHandshake) and refused.theirs is not None and refused.key_refusal is not None:
            self.on_key_refused(refused.theirs, refused.key_refusal)

    def retry_best(self, callee: str) -> None:
        """Begin with the best handshake again: the node may have been restarted with another version or secret."""
        self._next.pop(callee, None)

    def answering(self, first: HandshakeMessage, path: str) -> ListenerHandshake | PlainListener:
        """Return the handshake that a caller's first message begins. path: see Hello. Raises RemoteProtocolError."""
        hello, random_bytes = msgspec.structs.replace(self.me, path=path), self._clock.random_bytes(RANDOM_SIZE_BYTES)
        if not isinstance(first, PlainHello):
            if not self._attempts[0][0]:
                raise RemoteProtocolError("this node does not seal connections")
            return ListenerHandshake(self._secrets, random_bytes, hello, self._identity)
        if not self._allows_version_3:
            raise RemoteProtocolError(
                f"wire version {first.wire_version} does not seal connections; stop all nodes and start them with the "
                "new version (see the upgrade notes)"
            )
        return PlainListener(self._secrets[0], random_bytes, hello)

    def check(self, done: Handshake) -> None:
        """Raise RemoteProtocolError when the node at the other end of a handshake must not connect."""
        assert done.theirs is not None
        if done.theirs.wire_version < VARIABLE_N_SINCE and self.is_upgrade_final():
            raise RemoteProtocolError(
                f"upgrade {done.theirs.node}: the cluster uses versioning or a raised number of copies, which need "
                f"wire version {VARIABLE_N_SINCE}"
            )
        key = None if isinstance(done, PlainCaller | PlainListener) else done.theirs.key
        if problem := self._judge(done.theirs.node, key, done.secret == self._secrets[0]):
            raise RemoteProtocolError(problem)
        self.on_accepted(done.theirs)
