"""OpenSSL's state of one connection, without any input or output."""

import ssl
from contextlib import suppress

#: The most plaintext in a record (RFC 8446 section 5.1), and so the most that one call decrypts.
RECORD_SIZE_BYTES = 16 << 10
#: For one system call, and for one call that encrypts. A client that pauses leaves up to one batch in memory.
BATCH_SIZE_BYTES = 256 << 10
#: OpenSSL's input buffer is refilled with this much at a time.
REFILL_SIZE_BYTES = 64 << 10
#: OpenSSL replies to some records by itself. A client that provokes this much and reads none of it has failed.
REPLIES_SIZE_BYTES_MAX = 16 << 10


class Session:
    """The server's side. Only one thread may use it at a time.

    A failure is noted instead of raised, so that the transport also learns of those that a thread has met.
    """

    __slots__ = ("_incoming", "_outgoing", "_unread", "has_ended", "has_failed", "is_established", "tls", "unsent")

    def __init__(self, context: ssl.SSLContext) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._unread: bytes | memoryview = b""
        self.tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self.is_established = self.has_failed = False
        #: no more plaintext will come: the client has sent close_notify, or the session has failed
        self.has_ended = False
        #: ciphertext that a thread could not send; it precedes all further output
        self.unsent: bytes | memoryview = b""

    @property
    def unread_bytes(self) -> int:
        """Ciphertext that was fed, and that OpenSSL has not looked at."""
        return self._incoming.pending + len(self._unread)

    def feed(self, ciphertext: bytes) -> None:
        """Take bytes from the client."""
        if self._outgoing.pending > REPLIES_SIZE_BYTES_MAX:
            self._fail()
        if ciphertext and not self.has_ended:
            self._unread = memoryview(bytes(self._unread) + ciphertext)
            if not self._incoming.pending:
                self._refill()

    def _refill(self) -> bool:
        """Give OpenSSL more of what was fed; return whether there was any."""
        part = self._unread[:REFILL_SIZE_BYTES]
        self._unread = self._unread[REFILL_SIZE_BYTES:] or b""
        return bool(part) and self._incoming.write(part) > 0

    def take_output(self) -> bytes:
        """Return what OpenSSL has for the client."""
        return self._outgoing.read()

    def shake_hands(self, ciphertext: bytes) -> None:
        """Continue the handshake as far as the client's bytes allow."""
        self.feed(ciphertext)
        while not (self.is_established or self.has_failed):
            try:
                self.tls.do_handshake()
                self.is_established = True
            except ssl.SSLError as error:
                if not self._recover(error):
                    break

    def decrypt(self) -> bytes:
        """Return the plaintext of all complete records."""
        pieces = []
        while not self.has_ended:
            try:
                pieces.append(piece := self.tls.read(RECORD_SIZE_BYTES))
                self.has_ended = not piece
                if not (self._incoming.pending or self._unread):
                    break  # saves small requests an exception
            except ssl.SSLError as error:
                if not self._recover(error):
                    break
        return b"".join(pieces)

    def decrypt_into(self, room: memoryview) -> int:
        """Like `decrypt`, as far as there is room; return the size."""
        read = self.tls.read
        filled_bytes = 0
        room_bytes = len(room)
        while filled_bytes < room_bytes and not self.has_ended:
            try:
                # With a buffer, the result is a size, which the type stubs do not know.
                size_bytes: int = read(RECORD_SIZE_BYTES, room[filled_bytes:])  # type: ignore[assignment]
                filled_bytes += size_bytes
                self.has_ended = not size_bytes
            except ssl.SSLError as error:
                if not self._recover(error):
                    break
        return filled_bytes

    def discard(self) -> None:
        """Free OpenSSL's buffers now. A closed connection may stay in a reference cycle for long."""
        self._fail()
        self._incoming = self._outgoing = ssl.MemoryBIO()
        self._unread = self.unsent = b""
        del self.tls

    def _recover(self, error: ssl.SSLError) -> bool:
        """Return whether the call that raised an error should be repeated now."""
        if isinstance(error, ssl.SSLWantReadError):
            return self._refill()
        self._fail()
        return False

    def encrypt(self, batch: bytes | bytearray | memoryview) -> list[bytes]:
        """Return the records for a batch, behind any other output."""
        records = []
        try:
            while batch and not self.has_failed:
                batch = batch[self.tls.write(batch[:RECORD_SIZE_BYTES]) :]
                # OpenSSL's buffer never shrinks, so it must not collect the batch.
                records.append(self._outgoing.read())
        except ssl.SSLError:
            self._fail()
        if self._outgoing.pending:
            records.append(self._outgoing.read())
        return records

    def close(self) -> bytes:
        """Return close_notify, behind any other output. The client's own is not awaited (RFC 8446 section 6.1)."""
        if not self.has_failed:
            with suppress(ssl.SSLError):
                self.tls.unwrap()
        return self._outgoing.read()

    def _fail(self) -> None:
        self.has_failed = self.has_ended = True
