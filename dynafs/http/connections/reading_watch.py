"""Limits on a client that does not read its responses."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from socket import IPPROTO_TCP

from dynafs.config import HttpSettings
from dynafs.threads.sockets import reset, unacknowledged_bytes

#: Bytes of a response that the kernel takes before the client's window lets them go (TCP_NOTSENT_LOWAT of Linux).
#: Without it the kernel keeps megabytes for each client that does not read, and the node spends its time on filling
#: them. With less than a slice, such a client keeps its reservation, so a crowd of them gets in a few at a time.
#: A third of this costs a download of 1 MiB a tenth more processor time.
UNSENT_SIZE_BYTES_MAX = 768 << 10
_TCP_NOTSENT_LOWAT = 25


def limit_unsent(transport: asyncio.BaseTransport) -> None:
    """Apply `UNSENT_SIZE_BYTES_MAX` to a connection."""
    if (socket := transport.get_extra_info("socket")) is not None:
        # A kernel without this limit keeps more data.
        with suppress(OSError):
            socket.setsockopt(IPPROTO_TCP, _TCP_NOTSENT_LOWAT, UNSENT_SIZE_BYTES_MAX)


class ReadingWatch:
    """Watches a connection whose write buffer is full, and resets it when the client reads nothing for too long."""

    __slots__ = ("_timeout_s", "_timer", "buffered_bytes")

    def __init__(self, transport: asyncio.Transport, settings: HttpSettings, drop: Callable[[str], None]) -> None:
        """drop: see `ClientConnection.drop`. Only the timer refers to it, so that a stopped watch makes no cycle."""
        # Later than the timeout of a download, whose log event has more details.
        self._timeout_s = 1.25 * settings.body_stall_timeout_s
        self._watch(transport, drop)

    def _watch(self, transport: asyncio.Transport, drop: Callable[[str], None]) -> None:
        #: what the kernel had not taken at the latest check
        self.buffered_bytes = transport.get_write_buffer_size()
        self._timer = asyncio.get_running_loop().call_later(
            self._timeout_s, self._check, transport, drop, unacknowledged_bytes(transport)
        )

    def _check(self, transport: asyncio.Transport, drop: Callable[[str], None], queued_bytes: int) -> None:
        # The kernel's queue was full, so it also grows only after a read.
        if transport.get_write_buffer_size() < self.buffered_bytes or unacknowledged_bytes(transport) != queued_bytes:
            self._watch(transport, drop)
        else:
            reset(transport)
            drop("client_stalled")

    def stop(self) -> None:
        """Check no more."""
        self._timer.cancel()
