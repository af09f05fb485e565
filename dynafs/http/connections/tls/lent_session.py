"""A connection with TLS in the hands of a thread."""

import os

from dynafs.http.connections.tls.session import BATCH_SIZE_BYTES, Session
from dynafs.local.threads.sockets import LentSocket


class LentSession(LentSocket):
    """Receives and sends plaintext. At most one batch in each direction stays behind in the session."""

    def __init__(self, session: Session, descriptor: int) -> None:
        super().__init__(descriptor)
        self._session = session

    def _read(self, room: memoryview) -> int:
        session = self._session
        filled_bytes = session.decrypt_into(room)
        try:
            while filled_bytes < len(room) and not session.has_ended:
                if not (ciphertext := os.read(self._descriptor, BATCH_SIZE_BYTES)):
                    break
                session.feed(ciphertext)
                filled_bytes += session.decrypt_into(room[filled_bytes:])
                if self.is_turn_over:
                    break  # records need not have any plaintext, so the room is no limit
        except OSError:
            if not filled_bytes:
                raise
        return filled_bytes

    def _write(self, data: memoryview) -> int:
        session = self._session
        taken_bytes = 0
        try:
            self._flush()
            while taken_bytes < len(data) and not session.has_failed:
                batch = data[taken_bytes : taken_bytes + BATCH_SIZE_BYTES]
                records = session.encrypt(batch)
                taken_bytes += len(batch)
                self._send_records(records)
        except OSError:
            if not taken_bytes:
                raise
        return taken_bytes

    def _send_records(self, records: list[bytes]) -> None:
        """Send records without copying them, unless the socket takes only a part. Raises like `_flush`."""
        sent_bytes = 0
        try:
            sent_bytes = os.writev(self._descriptor, records)
        finally:
            if sent_bytes < sum(map(len, records)):
                self._session.unsent = memoryview(b"".join(records))[sent_bytes:]
        self._flush()

    def _flush(self) -> None:
        """Send the ciphertext of the last batch. Raises OSError, also if the socket is full."""
        session = self._session
        while session.unsent:
            session.unsent = session.unsent[os.write(self._descriptor, session.unsent) :] or b""
