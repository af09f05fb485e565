"""The outbox: bodies that wait for room in the send window of one connection.

A body that does not fit leaves in parts. So receipts, pings and small calls pass between them, and the rest of a
cancelled call is never sent. Decisions go before transfers, because only they have a fixed deadline. Transfers leave
in the order of their calls, which lets the caller tell one that waits from one that is stuck.
"""

from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from dynafs.core.wire.frames import RECEIPT_MODULUS, FrameKind
from dynafs.errors import RemoteProtocolError
from dynafs.local.peers.send_window import WINDOW_BYTES_MAX, SendWindow, alone
from dynafs.local.ports import Body

#: Parts per window: the link stays busy while the first ones are confirmed.
PARTS_PER_WINDOW = 4
#: Fewer bytes of whole frames are not worth a receipt. So they must fill no window, or it would never open again.
RECEIPT_BYTES_MIN = 8 << 10


class Outgoing(NamedTuple):
    """A frame to send."""

    kind: FrameKind
    request_id: int
    head: bytes
    body: Body


class _Queue:
    """The waiting frames of one priority."""

    def __init__(self) -> None:
        #: {request id: its frame, with the unsent rest of the body}
        self.frames: dict[int, Outgoing] = {}
        self.size_bytes = 0


class Outbox:
    """Decides which bytes of bodies are sent next. It does no I/O."""

    def __init__(self, target_s: float, sharers: Callable[[], int] = alone) -> None:
        """Create an empty outbox. For the arguments, see `SendWindow`."""
        self._window = SendWindow(target_s, sharers=sharers)
        self.decisions = _Queue()
        self.transfers = _Queue()
        #: request ids of the frames of which a part has left
        self._begun: set[int] = set()
        self._sent_bytes = self._confirmed_bytes = 0
        #: (`_sent_bytes` after a frame, bytes in flight with it, time, request id), for unconfirmed frames
        self._marks: deque[tuple[int, int, float, int]] = deque()
        #: bytes of decisions that have left since the last part of a transfer
        self._overtaken_bytes = 0
        #: `_sent_bytes` after the last part, which the peer confirms whatever its size
        self._last_part_bytes = 0

    @property
    def confirmed_bytes(self) -> int:
        """All bytes that the peer has confirmed."""
        return self._confirmed_bytes

    @property
    def window_bytes(self) -> int:
        """The size of the send window."""
        return self._window.size_bytes

    def untouched(self, request_id: int) -> Outgoing | None:
        """Return a transfer of which no byte has left."""
        return None if request_id in self._begun else self.transfers.frames.get(request_id)

    def pass_through(self, request_id: int, size_bytes: int, now_s: float) -> bool:
        """Count a body as sent if nothing waits and it fits; return whether it does."""
        self._window.restart_if_stale(now_s)
        flight_bytes = self._sent_bytes - self._confirmed_bytes + size_bytes
        if flight_bytes > self._window.size_bytes or self.decisions.frames or self.transfers.frames:
            return False
        self._sent_bytes += size_bytes
        self._marks.append((self._sent_bytes, flight_bytes, now_s, request_id))
        return True

    def add(self, frame: Outgoing, *, is_transfer: bool) -> None:
        """Queue a frame that has a body."""
        queue = self.transfers if is_transfer else self.decisions
        queue.frames[frame.request_id] = frame
        queue.size_bytes += len(frame.body)

    def drop(self, request_id: int) -> bool | None:
        """Remove a frame; return whether a part of it has left, None if it does not wait here."""
        for queue in (self.decisions, self.transfers):
            if (frame := queue.frames.pop(request_id, None)) is not None:
                queue.size_bytes -= len(frame.body)
                is_begun = request_id in self._begun
                self._begun.discard(request_id)
                return is_begun
        return None

    def take(self, now_s: float, *, has_window: bool = True) -> Outgoing | None:
        """Return the next frame to send, None if none waits or the window is full."""
        window_bytes = self._window.size_bytes if has_window else WINDOW_BYTES_MAX
        flight_bytes = self._sent_bytes - self._confirmed_bytes
        room_bytes = window_bytes - flight_bytes if has_window else window_bytes
        if not (self.decisions.frames or self.transfers.frames):
            return None
        if room_bytes <= 0 and (flight_bytes >= RECEIPT_BYTES_MIN or self._last_part_bytes > self._confirmed_bytes):
            return None
        # Transfers keep a share, or they would count as stuck.
        is_decision = self.decisions.frames and (not self.transfers.frames or self._overtaken_bytes < window_bytes)
        queue = self.decisions if is_decision else self.transfers
        frame = queue.frames[next(iter(queue.frames)) if is_decision else min(queue.frames)]
        part_bytes = max(window_bytes // PARTS_PER_WINDOW, self._window.min_bytes)
        if len(frame.body) <= max(room_bytes, part_bytes):
            self.drop(frame.request_id)
        else:
            frame = self._cut(queue, frame, part_bytes)
            self._last_part_bytes = self._sent_bytes + len(frame.body)
        self._overtaken_bytes = self._overtaken_bytes + len(frame.body) if is_decision else 0
        self._sent_bytes += len(frame.body)
        self._marks.append((self._sent_bytes, flight_bytes + len(frame.body), now_s, frame.request_id))
        return frame

    def _cut(self, queue: _Queue, frame: Outgoing, size_bytes: int) -> Outgoing:
        body = memoryview(frame.body)
        queue.frames[frame.request_id] = frame._replace(body=body[size_bytes:])
        queue.size_bytes -= size_bytes
        self._begun.add(frame.request_id)
        return Outgoing(FrameKind.PART, frame.request_id, b"", body[:size_bytes])

    def confirm(self, total_bytes: int, now_s: float) -> list[int]:
        """Take a receipt; return the request ids whose bytes have arrived. Raises RemoteProtocolError."""
        more_bytes = (total_bytes - self._confirmed_bytes) % RECEIPT_MODULUS
        if more_bytes > self._sent_bytes - self._confirmed_bytes:
            raise RemoteProtocolError("a receipt for bytes that were not sent")
        moved: list[int] = []
        marks = self._marks
        newest = None
        before_bytes = self._confirmed_bytes
        self._confirmed_bytes = self._confirmed_bytes + more_bytes
        while marks and marks[0][0] <= self._confirmed_bytes:
            before_bytes, *_ = newest = marks.popleft()
            moved.append(newest[3])
        if newest is not None:
            self._window.add_sample(newest[1], newest[2], now_s)
        if before_bytes < self._confirmed_bytes:
            moved.append(marks[0][3])
        return moved
