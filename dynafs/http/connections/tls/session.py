"""OpenSSL's state of one connection, without any input or output."""

import ssl
from contextlib import suppress

#: The most plaintext in a record (RFC 8446 section 5.1), and so the most that one call decrypts.
RECORD_SIZE_BYTES = 16 << 10
#: Bytes pass through a session in batches of at most this size, since its buffers never shrink.
BATCH_SIZE_BYTES = 256 << 10
#: OpenSSL replies to some records by itself. A client that provokes this much and reads none of it has failed.
REPLIES_SIZE_BYTES_MAX = 16 << 10


class Session:
    """The server's side. Only one thread may use it at a time.

    A failure is noted instead of raised, so that the transport also learns of those that a thread has met.
    """

    __slots__ = ("_incoming", "_outgoing", "has_ended", "has_failed", "is_established", "tls", "unsent")

    def __init__(self, context: ssl.SSLContext) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self.is_established = self.has_failed = False
        #: no more plaintext will come: the client has sent close_notify, or the session has failed
        self.has_ended = False
        #: ciphertext that a thread could not send; it precedes all further output
        self.unsent: bytes | memoryview = b""

    @property
    def unread_bytes(self) -> int:
        """Ciphertext that was fed, and that OpenSSL has not looked at."""
        return self._incoming.pending

    def feed(self, ciphertext: bytes | memoryview) -> None:
        """Take bytes from the client."""
        if self._outgoing.pending > REPLIES_SIZE_BYTES_MAX:
            self._fail()
        if not self.has_ended:
            self._incoming.write(ciphertext)

    def take_output(self) -> bytes:
        """Return what OpenSSL has for the client."""
        return self._outgoing.read()

    def shake_hands(self, ciphertext: bytes) -> None:
        """Continue the handshake as far as the client's bytes allow."""
        self.feed(ciphertext)
        try:
            self.tls.do_handshake()
            self.is_established = True
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError:
            self._fail()

    def decrypt(self) -> bytes:
        """Return the plaintext of all complete records."""
        pieces = []
        try:
            while not self.has_ended:
                pieces.append(piece := self.tls.read(RECORD_SIZE_BYTES))
                self.has_ended = not piece
                if not self._incoming.pending:
                    break  # saves small requests an exception
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError:
            self._fail()
        return b"".join(pieces)

    def decrypt_into(self, room: memoryview) -> int:
        """Like `decrypt`, as far as there is room; return the size."""
        read, filled_bytes, room_bytes = self.tls.read, 0, len(room)
        try:
            while filled_bytes < room_bytes and not self.has_ended:
                # With a buffer, the result is a size, which the type stubs do not know.
                size_bytes: int = read(RECORD_SIZE_BYTES, room[filled_bytes:])  # type: ignore[arg-type, assignment]
                filled_bytes += size_bytes
                self.has_ended = not size_bytes
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError:
            self._fail()
        return filled_bytes

    def encrypt(self, batch: bytes | bytearray | memoryview) -> bytes:
        """Return the records for a batch, behind any other output."""
        try:
            while batch and not self.has_failed:
                batch = batch[self.tls.write(batch) :]
        except ssl.SSLError:
            self._fail()
        return self._outgoing.read()

    def close(self) -> bytes:
        """Return close_notify, behind any other output. The client's own is not awaited (RFC 8446 section 6.1)."""
        if not self.has_failed:
            with suppress(ssl.SSLError):
                self.tls.unwrap()
        return self._outgoing.read()

    def _fail(self) -> None:
        self.has_failed = self.has_ended = True
