"""Dates the requests of a connection, and tells whether their client still waits.

`coordinator.late_writes` needs both to refuse a write that its client has given up. A node cannot see when a request
was sent, so it assumes the earliest possible time: when the connection was opened, or the previous request began.
"""

import asyncio
import math
import time
from collections.abc import Collection, Mapping
from typing import Any

from aiohttp import web

from dynafs.aiohttp_internals import HandlerInternals
from dynafs.api.headers import SENT
from dynafs.coordinator.late_writes import PROMPT_S
from dynafs.coordinator.sender import SENDER, Presence, Sender
from dynafs.http.connections.tcp_state import ACK_DELAY_S_MAX, tcp_state, wait_for_queued_close
from dynafs.peers.waking import Waking

TIME_DIGITS_MAX = 15
#: A read of this size suggests that the bytes have waited for the node, so it says nothing about the client.
BACKLOG_SIZE_BYTES_MIN = 64 << 10


class DatedConnection(HandlerInternals, web.RequestHandler):
    """The base class of `ClientConnection`, which updates the times between requests directly to save calls."""

    __slots__ = ("_busy_since_s", "_earlier_times", "_is_half_closed", "_sender", "_sent_after_s", "waking")

    def __init__(self, server: web.Server, waking: Waking, **options: Any) -> None:
        super().__init__(server, **options)
        self.waking = waking
        self._is_half_closed = False
        #: of the write that is being handled
        self._sender: Sender | None = None
        #: for the next `Sender`
        self._sent_after_s = -math.inf
        self._earlier_times: Collection[int] = ()
        self._busy_since_s = -math.inf

    def _note_accepted(self, transport: asyncio.Transport, now_s: float) -> None:
        """Date the first request."""
        # The kernel may have accepted the connection long ago.
        if (state := tcp_state(transport)) is not None:
            self._sent_after_s = now_s - state.age_s
        elif not self.waking.is_catching_up():
            self._sent_after_s = now_s

    def _note_sending(self, size_bytes: int) -> None:
        """Note a piece of a body that is not its last. A request does not age while its body arrives steadily.

        After one gap it ages for good: the rest may come from the kernel of a client that has given up meanwhile.
        """
        now_s = time.monotonic()
        if 0 < size_bytes < BACKLOG_SIZE_BYTES_MIN and now_s - self._sent_after_s <= PROMPT_S:
            self._sent_after_s = now_s
            if self._sender is not None:
                self._sender.sent_after_s = now_s

    @property
    def has_left(self) -> bool:
        """Whether the client has closed the connection, or its side of it."""
        return self._is_half_closed or self.transport is None

    def begin_write(self, headers: Mapping[str, str]) -> None:
        """Tell the commits of the current task whose request they carry out (`coordinator.late_writes`)."""
        stated_ms = _stated_ms(headers[SENT]) if SENT in headers else 0
        # A proxy may have passed a later write on before this one, which only a stated time can show.
        earlier_times = () if stated_ms else self._earlier_times
        self._sender = Sender(self, self._sent_after_s, stated_ms, earlier_times=earlier_times)
        SENDER.set(self._sender)

    def end_write(self) -> None:
        """Note that the handler has returned. Tasks that outlive it no longer act for the client."""
        sender = self._sender
        assert sender is not None
        sender.is_answered = True
        sender.line = None
        self._earlier_times = sender.own_times or self._earlier_times
        self._sender = None

    def presence(self) -> Presence:
        """Return whether the client still waits, also if its close has not been read yet."""
        if self.transport is None or self.transport.is_closing() or self._is_half_closed:
            return "gone"
        state = tcp_state(self.transport)
        if state is None:
            return "unsure"
        if not state.is_open:
            return "gone"
        return "waiting" if state.received_s_ago > ACK_DELAY_S_MAX + state.close_delay_s else "unsure"

    async def settle(self) -> None:
        """Wait until a close that was queued behind the request would have arrived."""
        if self.transport is not None:
            await wait_for_queued_close(self.transport)


def _stated_ms(text: str) -> int:
    """Return the time in an X-Dynafs-Sent, or 0 if it has none."""
    return int(text) if text.isdecimal() and len(text) <= TIME_DIGITS_MAX else 0
