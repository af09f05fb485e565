"""Dates the requests of a connection.

`coordinator.late_writes` needs that to refuse a write that its client has given up. A node cannot see when a request
was sent, so it assumes the earliest possible time: when the connection was opened, or the previous request began.
"""

import asyncio
import math
import time
from collections.abc import Collection, Mapping

from dynafs.api.headers import SENT
from dynafs.coordinator.late_writes import PROMPT_S
from dynafs.coordinator.sender import SENDER, Line, Sender
from dynafs.http.connections.tcp_state import tcp_state
from dynafs.peers.waking import Waking

TIME_DIGITS_MAX = 15
#: A read of this size suggests that the bytes have waited for the node, so it says nothing about the client.
BACKLOG_SIZE_BYTES_MIN = 64 << 10


class RequestDates:
    """The times of one connection, which updates the public ones between requests itself, to save calls."""

    __slots__ = ("_earlier_times", "busy_since_s", "sender", "sent_after_s")

    def __init__(self) -> None:
        #: of the write that is being handled
        self.sender: Sender | None = None
        #: for the next `Sender`
        self.sent_after_s = -math.inf
        self._earlier_times: Collection[int] = ()
        self.busy_since_s = -math.inf

    def note_accepted(self, transport: asyncio.Transport, waking: Waking, now_s: float) -> None:
        """Date the first request."""
        # The kernel may have accepted the connection long ago.
        if (state := tcp_state(transport)) is not None:
            self.sent_after_s = now_s - state.age_s
        elif not waking.is_catching_up():
            self.sent_after_s = now_s

    def note_sending(self, size_bytes: int) -> None:
        """Note a piece of a body that is not its last. A request does not age while its body arrives steadily.

        After one gap it ages for good: the rest may come from the kernel of a client that has given up meanwhile.
        """
        now_s = time.monotonic()
        if 0 < size_bytes < BACKLOG_SIZE_BYTES_MIN and now_s - self.sent_after_s <= PROMPT_S:
            self.sent_after_s = now_s
            if self.sender is not None:
                self.sender.sent_after_s = now_s

    def begin_write(self, line: Line, headers: Mapping[str, str]) -> None:
        """Tell the commits of the current task whose request they carry out (`coordinator.late_writes`)."""
        stated_ms = _stated_ms(headers[SENT]) if SENT in headers else 0
        # The proxy need not be a trusted one: a false header can only get its own request refused.
        is_proxied = "X-Forwarded-For" in headers
        if is_proxied and not self._earlier_times:
            # A proxy holds a request while it connects. So the first write counts as late, and waits for a close.
            self.sent_after_s = -math.inf
        # A proxy may have passed a later write on before this one.
        earlier_times = () if stated_ms or is_proxied else self._earlier_times
        self.sender = Sender(line, self.sent_after_s, stated_ms, earlier_times=earlier_times, is_proxied=is_proxied)
        SENDER.set(self.sender)

    def end_write(self) -> None:
        """Note that the handler has returned. Tasks that outlive it no longer act for the client."""
        sender = self.sender
        assert sender is not None
        sender.is_answered = True
        sender.line = None
        self._earlier_times = sender.own_times or self._earlier_times
        self.sender = None


def _stated_ms(text: str) -> int:
    """Return the time in an X-Dynafs-Sent, or 0 if it has none."""
    return int(text) if text.isdecimal() and len(text) <= TIME_DIGITS_MAX else 0
