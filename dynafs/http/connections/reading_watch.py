"""Limits on a client that does not read its responses."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from socket import IPPROTO_TCP

from dynafs.cluster.admission.reservation import LAG_S_MAX
from dynafs.config import HttpSettings
from dynafs.http.connections.connection_limits import ConnectionLimits
from dynafs.http.connections.pace import LOOK_EVERY_S, Pace
from dynafs.local.threads.sockets import unacknowledged_bytes

#: Bytes of a response that the kernel takes before the client's window lets them go (TCP_NOTSENT_LOWAT of Linux).
#: Without it the kernel keeps megabytes for each client that does not read, and the node spends its time on filling
#: them. A third of this costs a download of 1 MiB a tenth more processor time.
UNSENT_SIZE_BYTES_MAX = 768 << 10
#: The same for a client that is known to be slow: a second of video.
PACED_UNSENT_SIZE_BYTES_MAX = 256 << 10
#: Every client gets that limit while more connections than this are open.
CROWD_COUNT = 64
#: It gets half of it while more transfers than this have had to wait for their clients.
WAITING_CROWD_COUNT = 256
#: The budget for unread responses, such as listings. A byte can be in memory as body, as response and as ciphertext.
UNREAD_SIZE_BYTES_MAX = 16 << 20
_TCP_NOTSENT_LOWAT = 25


def unsent_share_bytes(limits: ConnectionLimits) -> int:
    """Return how much the kernel may keep for one more client. Sockets count towards a container's memory."""
    if limits.total.count <= CROWD_COUNT:
        return UNSENT_SIZE_BYTES_MAX
    if len(limits.total.transfers) <= WAITING_CROWD_COUNT:
        return PACED_UNSENT_SIZE_BYTES_MAX
    return PACED_UNSENT_SIZE_BYTES_MAX // 2


def limit_unsent(transport: asyncio.BaseTransport, size_bytes: int) -> None:
    """Limit the unsent bytes that the kernel keeps for a connection."""
    if (socket := transport.get_extra_info("socket")) is not None:
        # A kernel without this limit keeps more data.
        with suppress(OSError):
            socket.setsockopt(IPPROTO_TCP, _TCP_NOTSENT_LOWAT, size_bytes)


class ReadingWatch(Pace):
    """Watches a connection whose write buffer is full, and drops it when the client reads nothing for too long.

    While the node's unread responses exceed their budget, it also drops a client that is behind the minimum rate.
    """

    __slots__ = ("_charged_bytes", "_limits", "_queued_bytes", "_timer", "_transport", "buffered_bytes")

    def __init__(
        self,
        transport: asyncio.Transport,
        settings: HttpSettings,
        drop: Callable[[str], None],
        limits: ConnectionLimits | None,
    ) -> None:
        """Start to watch.

        drop: see `ClientConnection.drop`. Only the timer refers to it, so that a stopped watch makes no cycle.
        limits: where the unread bytes count; None for a download, which keeps only a small buffer.
        """
        super().__init__("", settings)
        self._limits = limits
        self._charged_bytes = 0
        self._transport = transport
        #: what the kernel had not taken at the latest check
        self.buffered_bytes = transport.get_write_buffer_size()
        self._queued_bytes = unacknowledged_bytes(transport)
        self.begin_wait()
        self._schedule(drop)

    def _schedule(self, drop: Callable[[str], None]) -> None:
        self._timer = asyncio.get_running_loop().call_later(self.next_look_s(), self._check, drop)

    def _note_progress(self) -> None:
        buffered_bytes = self._transport.get_write_buffer_size()
        queued_bytes = unacknowledged_bytes(self._transport)
        # The kernel's queue was full, so it also grows only after a read.
        if buffered_bytes < self.buffered_bytes or queued_bytes != self._queued_bytes:
            self.move(max(self.buffered_bytes + self._queued_bytes - buffered_bytes - queued_bytes, 0))
        self.buffered_bytes = buffered_bytes
        self._queued_bytes = queued_bytes

    def _check(self, drop: Callable[[str], None]) -> None:
        self._note_progress()
        self._charge(self.buffered_bytes)
        is_scarce = self._limits is not None and self._limits.unread_size_bytes > UNREAD_SIZE_BYTES_MAX
        # Later than the timeout of a download, whose log event has more details.
        if self.stalled_s() >= 1.25 * self._stall_timeout_s + LOOK_EVERY_S:
            drop("client_stalled")
        elif is_scarce and self.lag_s() >= LAG_S_MAX:
            self._charge(0)
            drop("made_room")
        else:
            self._schedule(drop)

    def _charge(self, size_bytes: int) -> None:
        if self._limits is not None:
            self._limits.unread_size_bytes += size_bytes - self._charged_bytes
            self._charged_bytes = size_bytes

    def stop(self) -> None:
        """Check no more."""
        self._timer.cancel()
        self._charge(0)
        self.end_wait()
