"""A connection from the moment when it is accepted until it is encrypted.

Problem: clients that never finish a handshake would hold file descriptors that no limit counts.

Rule: a connection counts from the start, and its handshake has as much time as the headers of a request. A client that
begins with plain HTTP is told to use HTTPS, within the same limits.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import cast

from dynafs.http.connections.certificate import ServerCertificate
from dynafs.http.connections.connection import ClientConnection
from dynafs.http.connections.tls.session import Session
from dynafs.http.connections.tls.transport import TlsTransport
from dynafs.threads.pool import CORES, OWNER, Pool

#: Key exchanges that run in threads or wait for one. The event loop does further ones, and so accepts more slowly.
EXCHANGES_MAX = 64
#: New connections leave a core to those that are established, and take no thread from their hashes.
_POOL = Pool("handshake", max(CORES - 1, 1))


@dataclass
class Handshakes:
    """The protocol factory of a listener with TLS. connect: makes the protocol that follows a handshake."""

    connect: Callable[[], ClientConnection]
    certificate: ServerCertificate
    timeout_s: float
    unfinished: set["Handshake"] = field(default_factory=set)
    exchange_count: int = 0

    def __call__(self) -> "Handshake":
        """Return the first protocol of a new connection."""
        return Handshake(self)

    def close(self) -> None:
        """Close the connections that are not encrypted yet."""
        for handshake in list(self.unfinished):
            handshake.cancel()


class Handshake(asyncio.Protocol):
    """The protocol of one connection, until it hands over to a `TlsTransport`."""

    _tcp: asyncio.Transport
    _timer: asyncio.TimerHandle

    def __init__(self, handshakes: Handshakes) -> None:
        self._handshakes, self._connection = handshakes, handshakes.connect()
        self._session: Session | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Count the connection, or close it."""
        self._tcp = cast("asyncio.Transport", transport)
        if self._connection.begin_handshake(self._tcp):
            self._handshakes.unfinished.add(self)
            self._timer = self._connection.loop.call_later(self._handshakes.timeout_s, self._tcp.abort)
        else:
            self._tcp.abort()

    def data_received(self, data: bytes) -> None:
        """Reply to the client's next messages."""
        if self._session is not None:
            self._session.shake_hands(data)
            self._reply(self._session)
        elif data[:1].isupper():  # as a method begins, and no record
            self._refuse_plain_http()
        else:
            self._session = Session(self._handshakes.certificate.current_context())
            if not self._begin_exchange(self._session, data):
                self.data_received(data)

    def _begin_exchange(self, session: Session, hello: bytes) -> bool:
        """Leave the first step to a thread, if possible: its key exchange and signature can take milliseconds."""
        if self._handshakes.exchange_count >= EXCHANGES_MAX:
            return False
        try:
            OWNER.set(self._connection.address)
            job = _POOL.run(session.shake_hands, hello)
        except RuntimeError:  # no thread
            return False
        self._handshakes.exchange_count += 1
        self._tcp.pause_reading()
        job.add_done_callback(lambda _: self._end_exchange(session))
        return True

    def _end_exchange(self, session: Session) -> None:
        self._handshakes.exchange_count -= 1
        if not self._tcp.is_closing():
            self._tcp.resume_reading()
            self._reply(session)

    def _reply(self, session: Session) -> None:
        self._tcp.write(session.take_output())
        if session.has_failed:
            self._tcp.close()
        elif session.is_established and not self._tcp.is_closing():
            self._finish()
            TlsTransport(self._tcp, session, self._connection).start()

    def _refuse_plain_http(self) -> None:
        self._finish()
        self._connection.refuse_plain_http()
        self._tcp.set_protocol(self._connection)
        self._connection.connection_made(self._tcp)

    def _finish(self) -> None:
        self._timer.cancel()
        self._handshakes.unfinished.remove(self)

    def connection_lost(self, _exc: Exception | None) -> None:
        """The client sends neither TLS nor HTTP, refuses the certificate, takes too long or is gone."""
        if self in self._handshakes.unfinished:
            self._finish()
            self._connection.end_handshake(is_failed=True)

    def cancel(self) -> None:
        """Close the connection, through no fault of the client."""
        self._finish()
        self._connection.end_handshake(is_failed=False)
        self._tcp.abort()
