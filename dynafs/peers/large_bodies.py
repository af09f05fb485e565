"""The jobs in which a thread seals and sends a large body, or receives and opens one; see `dynafs.threads`.

A job ends when the other side pauses, and the event loop goes on from there. So a slow link occupies no thread, and the
transport meets every error of the socket.

Without a seal, a body is only copied by the kernel, which for a fragment costs about as much as the hand-over. Such
connections are mostly within one machine, and stay on the event loop.
"""

import asyncio
from collections.abc import Sequence

from dynafs.ports import Body
from dynafs.threads.sockets import LentSocket, arrived_bytes, lend, plain_descriptor
from dynafs.wire.seal import SealedDecoder, Sealer

#: Sealing or opening less costs the event loop little more than the hand-over.
LENT_SIZE_BYTES_MIN = 512 << 10
#: With fewer bytes waiting in the kernel, the link is the limit, and a thread would mostly wait.
BACKLOG_BYTES_MIN = 64 << 10


def send_in_thread(
    transport: asyncio.Transport, sealer: Sealer, pieces: Sequence[Body]
) -> "asyncio.Future[memoryview] | None":
    """Have pieces sealed and sent; None if the event loop has to do it. Until the future resolves, the sealer is the
    thread's, and nothing may be written. Its result is sealed but unsent, and precedes what the sealer still has."""
    descriptor = None if transport.get_write_buffer_size() else plain_descriptor(transport)
    return None if descriptor is None else lend(descriptor, _seal_and_send, sealer, pieces)


def _seal_and_send(socket: LentSocket, sealer: Sealer, pieces: Sequence[Body]) -> memoryview:
    sealer.add(pieces)
    while sealed := memoryview(sealer.take()):
        if unsent := sealed[socket.send(sealed) :]:
            return unsent
    return sealed


def receive_in_thread(transport: asyncio.Transport, decoder: SealedDecoder) -> "asyncio.Future[bool] | None":
    """Have most of the unfinished body received and opened; None if the event loop has to do it. Until the future
    resolves, nothing may be read. It tells whether a record was completed, or fails with RemoteProtocolError."""
    size_bytes = decoder.missing_bytes
    descriptor = plain_descriptor(transport) if size_bytes >= LENT_SIZE_BYTES_MIN else None
    if descriptor is None or arrived_bytes(descriptor) < BACKLOG_BYTES_MIN:
        return None
    return lend(descriptor, _receive_and_open, decoder, size_bytes)


def _receive_and_open(socket: LentSocket, decoder: SealedDecoder, size_bytes: int) -> bool:
    has_progressed = False
    while size_bytes:
        room = decoder.get_buffer()[:size_bytes]
        received_bytes = socket.receive(room)
        frames = decoder.buffer_updated(received_bytes)
        assert not frames, "a record is longer than its content, so the end of the body is left to the event loop"
        has_progressed = has_progressed or decoder.has_progressed
        size_bytes = size_bytes - received_bytes if received_bytes == len(room) else 0
    return has_progressed
