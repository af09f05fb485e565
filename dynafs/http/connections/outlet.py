"""The outlet: sends the large parts of a response in a thread.

Problem: the event loop spent nearly all of a large download on copying bytes from the page cache to the socket.

Rule: while the transport has nothing left to send, a thread may write to its socket. Chunks in the page cache are read,
verified and sent there slice by slice, and so take no memory beyond one slice. When the client pauses, the thread
returns, and the transport gets the unsent rest of the slice. So a slow client holds no thread, and the transport's
flow control says when to go on.

Alternatives: sendfile(2) and splice(2) save a copy, but hand the kernel pages that it sends later. If a segment is
damaged or truncated meanwhile, the client gets bytes that were never verified.
"""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from dynafs.files.layout import SLICE_SIZE_BYTES
from dynafs.ports import CachedRange
from dynafs.threads.sockets import Lender, LentSocket, lender_of

Data = bytes | bytearray | memoryview


class Sent(NamedTuple):
    """What a thread has sent. rest: verified bytes that follow, for the transport."""

    size_bytes: int
    rest: Data = b""


def send_ranges(transport: asyncio.Transport, ranges: Sequence[CachedRange]) -> "asyncio.Future[Sent] | None":
    """Begin to send ranges of chunks, as far as they can be verified. None: the transport has to send them."""
    lender = _free_lender(transport)
    return None if lender is None else lender.lend(_send_ranges, ranges)


def send_data(transport: asyncio.Transport, data: Data) -> "asyncio.Future[Sent] | None":
    """Like `send_ranges`, for bytes in memory."""
    lender = _free_lender(transport)
    return None if lender is None else lender.lend(_send_data, memoryview(data))


def _free_lender(transport: asyncio.Transport) -> Lender | None:
    return None if transport.get_write_buffer_size() else lender_of(transport)


def _send_data(socket: LentSocket, data: memoryview) -> Sent:
    sent_bytes = socket.send(data)
    return Sent(sent_bytes, data[sent_bytes:])


def _send_ranges(socket: LentSocket, ranges: Sequence[CachedRange]) -> Sent:
    total_bytes = 0
    for read, start, stop in ranges:
        for first in range(start - start % SLICE_SIZE_BYTES, stop, SLICE_SIZE_BYTES):
            data = read(max(first, start), min(first + SLICE_SIZE_BYTES, stop))
            if data is None:
                return Sent(total_bytes)
            sent_bytes, rest = _send_data(socket, data)
            total_bytes += sent_bytes
            if rest or socket.is_turn_over:
                return Sent(total_bytes, rest)
    return Sent(total_bytes)
