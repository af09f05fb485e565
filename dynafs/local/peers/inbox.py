"""The inbox: joins the parts in which a body arrives; see `outbox`."""

from dynafs.core.wire.frames import BODY_SIZE_BYTES_MAX, Frame
from dynafs.errors import RemoteProtocolError

#: A sender interrupts a body only for a decision, or for a transfer that was called earlier and is in service.
UNFINISHED_MAX = 64


class Inbox:
    """The unfinished bodies of one connection."""

    def __init__(self) -> None:
        #: {request id: the parts so far}
        self.parts: dict[int, list[bytes | bytearray]] = {}
        self._sizes_bytes: dict[int, int] = {}

    def add(self, frame: Frame) -> None:
        """Keep a part; an empty one discards those before it. Raises RemoteProtocolError."""
        request_id = frame.request_id
        if not frame.body:
            self.parts.pop(request_id, None)
            self._sizes_bytes.pop(request_id, None)
            return
        self.parts.setdefault(request_id, []).append(frame.body)
        self._sizes_bytes[request_id] = size_bytes = self._sizes_bytes.get(request_id, 0) + len(frame.body)
        if size_bytes > BODY_SIZE_BYTES_MAX or len(self.parts) > UNFINISHED_MAX:
            raise RemoteProtocolError("the parts of a frame are over the limit")

    def finish(self, last: Frame) -> Frame:
        """Return a frame with its earlier parts in front of its body. Raises RemoteProtocolError."""
        self.add(last)
        self._sizes_bytes.pop(last.request_id, None)
        return last._replace(body=b"".join(self.parts.pop(last.request_id, ())))
