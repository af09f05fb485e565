"""What both ends of a connection share: frames in, frames out, sealed or not, flow control, signs of life.

On a sealed connection, a thread may have the socket for one large body in each direction (`large_bodies`). Frames that
are sent meanwhile stay corked, and the transport does not read.
"""

import asyncio
from collections.abc import Callable
from typing import cast

from dynafs.config import is_loopback, joined
from dynafs.errors import DynafsError, RemoteProtocolError
from dynafs.observe.assertions import note_bug
from dynafs.observe.events import get_logger
from dynafs.peers.inbox import Inbox
from dynafs.peers.large_bodies import LENT_SIZE_BYTES_MIN, receive_in_thread, send_in_thread
from dynafs.peers.link import PeerLink
from dynafs.peers.outbox import RECEIPT_BYTES_MIN, Outbox, Outgoing
from dynafs.peers.send_window import alone
from dynafs.ports import Body
from dynafs.wire import features
from dynafs.wire.frames import RECEIPT_MODULUS, Frame, FrameDecoder, FrameKind, encode_frame
from dynafs.wire.handshake import SessionCiphers
from dynafs.wire.handshake_messages import HandshakeMessage, decode_handshake, encode_handshake
from dynafs.wire.seal import BATCH_SIZE_BYTES_MAX, RECORD_SIZE_BYTES_MAX, SealedDecoder, Sealer

log = get_logger()

#: Up to so much is sent in one piece; copying it is cheaper than further buffers.
JOINED_SIZE_BYTES = 64 << 10
#: Bodies that wait for the end of a round of the event loop; with more, all are written at once.
CORKED_SIZE_BYTES_MAX = 1 << 20
#: Unsent bytes above which `pause_writing` is called.
WRITE_BUFFER_SIZE_BYTES = 4 << 20
#: A part is confirmed at once, since its sender has little room. Other bodies share a receipt after this time.
RECEIPT_DELAY_S = 0.05


class FramedConnection(asyncio.BufferedProtocol):
    """A transport cut into frames. Subclasses take frames in `on_handshake` until proved, then in `on_frame`."""

    def __init__(self, link: PeerLink | None = None) -> None:
        self._loop, self._link = asyncio.get_running_loop(), link or PeerLink()
        self._decoder: FrameDecoder | SealedDecoder = FrameDecoder()
        self._sealer: Sealer | None = None
        #: whether the transport, or the thread that sends, holds as many unsent bytes as it should
        self.is_paused = False
        self._transport: asyncio.Transport | None = None
        self.address = "?"
        #: loop time at which the peer last showed that it is there
        self.heard_at = self._loop.time()
        self.is_proved = False
        #: frames of this round of the event loop; they go out together at its end, in one system call
        self._corked: list[Body] = []
        self._corked_bytes = 0
        #: what a thread is sending, 0 if none is; and whether the connection closes after that
        self._lent_bytes = 0
        self._is_closing = False
        #: whether this end wants to receive, and whether a thread is doing that
        self._is_reading = True
        self._is_read_by_thread = False
        #: None unless the peer sends receipts
        self._outbox: Outbox | None = None
        self._inbox = Inbox()
        #: bytes of the bodies of whole frames, and the total of the last receipt that was sent
        self._received_bytes = self._receipted_bytes = 0
        self._is_receipt_planned = False
        self._has_window = True

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take the transport."""
        self._transport = cast("asyncio.Transport", transport)
        self._transport.set_write_buffer_limits(high=WRITE_BUFFER_SIZE_BYTES)
        peer = transport.get_extra_info("peername")
        self.address = f"{peer[0]}:{peer[1]}" if peer else "?"

    def loopback_ends(self) -> list[str]:
        """Return this end's address and the other's, when both are loopback addresses, else nothing."""
        assert self._transport is not None
        ends = [self._transport.get_extra_info(name) for name in ("sockname", "peername")]
        addresses = [joined(*end[:2]) for end in ends if isinstance(end, tuple)]
        return addresses if len(addresses) == 2 and all(map(is_loopback, addresses)) else []

    def get_buffer(self, sizehint: int) -> memoryview:  # noqa: ARG002
        """Lend memory for received bytes."""
        return self._decoder.get_buffer()

    def buffer_updated(self, nbytes: int) -> None:
        """Handle the frames these bytes complete. Bytes that are no frames close the connection; so does a bug, with a
        log event and its traceback."""
        was_proved = self.is_proved
        try:
            frames = self._decoder.buffer_updated(nbytes)
            is_within_frame = not frames
            if self._decoder.has_progressed:
                self.note_life()
            while frames:
                for frame in frames:
                    self._received_bytes += len(frame.body)
                    if not self.is_proved:
                        self._handshake_frame(frame)
                    elif frame.kind >= FrameKind.PART or self._inbox.parts:
                        self._flow_frame(frame)
                    else:
                        self.on_frame(frame)
                # The handshake decides how to decode what came with it.
                frames = [] if was_proved else self._decoder.buffer_updated(0)
            if is_within_frame and self._decoder.has_progressed and (unfinished := self._decoder.unfinished):
                self.on_arriving(unfinished[0])
                self._plan_receipt()
            elif self._received_bytes - self._receipted_bytes >= RECEIPT_BYTES_MIN and not self._is_receipt_planned:
                self._plan_receipt()
            if nbytes >= RECORD_SIZE_BYTES_MAX:
                self._lend_for_reading()
        except Exception as error:  # noqa: BLE001  it ends the connection
            self._on_error(error)

    def _on_error(self, error: BaseException) -> None:
        if isinstance(error, RemoteProtocolError):
            self.on_violation(error)
            return
        if note_bug(error):
            log.error("peer.connection_failed", address=self.address, error=repr(error), exc_info=error)
        self.on_bug()

    def _lend_for_reading(self) -> None:
        assert self._transport is not None
        if not self._is_reading or not isinstance(self._decoder, SealedDecoder):
            return
        if (job := receive_in_thread(self._transport, self._decoder)) is not None:
            self._is_read_by_thread = True
            self._transport.pause_reading()
            job.add_done_callback(self._on_read)

    def _on_read(self, job: "asyncio.Future[bool]") -> None:
        self._is_read_by_thread = False
        error = job.exception()
        if self._transport is None or self._transport.is_closing():
            return
        if error is not None:
            self._on_error(error)
            return
        self._switch_reading(on=self._is_reading)
        if job.result() and (unfinished := self._decoder.unfinished):
            self.note_life()
            self.on_arriving(unfinished[0])
            self._plan_receipt()

    def _switch_reading(self, *, on: bool) -> None:
        """Receive from now on, or do not. The transport goes on only when no thread reads."""
        assert self._transport is not None
        self._is_reading = on
        if on and not self._is_read_by_thread:
            self._transport.resume_reading()
        else:
            self._transport.pause_reading()

    def _flow_frame(self, frame: Frame) -> None:
        """Take a part or a receipt, or any frame while a body is unfinished."""
        if self._outbox is None:
            raise RemoteProtocolError(f"{frame.kind.name} frames were not agreed on in the handshake")
        if frame.kind is FrameKind.RECEIPT:
            for request_id in self._outbox.confirm(frame.request_id, self.heard_at):
                self.on_delivered(request_id)
            self._send_waiting()
            self.on_room()
        elif frame.kind is FrameKind.PART:
            self._inbox.add(frame)
            self.on_arriving(frame.request_id)
            self.send_receipt()
        else:
            self.on_frame(self._inbox.finish(frame) if frame.body and frame.request_id in self._inbox.parts else frame)

    def _plan_receipt(self) -> None:
        if not self._is_receipt_planned and self._outbox is not None:
            self._is_receipt_planned = True
            self._loop.call_later(RECEIPT_DELAY_S, self._send_planned_receipt)

    def _send_planned_receipt(self) -> None:
        self._is_receipt_planned = False
        self.send_receipt()

    def send_receipt(self) -> None:
        """Tell the peer how many bytes of bodies have arrived, if it knows receipts."""
        if self._outbox is not None:
            unfinished = self._decoder.unfinished
            self._receipted_bytes = self._received_bytes + (unfinished[1] if unfinished else 0)
            self.send(FrameKind.RECEIPT, self._receipted_bytes % RECEIPT_MODULUS)

    def on_arriving(self, request_id: int) -> None:
        """More bytes of an unfinished body have arrived."""

    def on_delivered(self, request_id: int) -> None:
        """More bytes of a body have reached the peer."""

    def on_room(self) -> None:
        """Fewer bytes may be unsent than before."""

    def note_life(self) -> None:
        """The peer shows that it is there."""
        self._link.heard_s = self.heard_at = self._loop.time()

    def excuse_silence(self) -> None:
        """Count silence from now on, since this end could not have heard the peer."""
        self.heard_at = self._loop.time()

    def share_link(self, link: PeerLink | None) -> None:
        """Report to the link of a peer that is known by now."""
        self._link = link or self._link

    def _handshake_frame(self, frame: Frame) -> None:
        if frame.kind is not FrameKind.HELLO:
            raise RemoteProtocolError(f"a {frame.kind.name} frame before the handshake")
        self.on_handshake(decode_handshake(frame.head))

    def on_handshake(self, message: HandshakeMessage) -> None:
        """Take one message of the handshake."""
        raise NotImplementedError

    def on_frame(self, frame: Frame) -> None:
        """Take one frame of a proved peer."""
        raise NotImplementedError

    def on_violation(self, error: DynafsError) -> None:
        """The other side broke the protocol."""
        raise NotImplementedError

    def on_bug(self) -> None:
        """Handling a frame failed in a way that is logged already: close."""
        self.abort()

    @property
    def is_sealed(self) -> bool:
        """Whether what is sent is encrypted and authenticated."""
        return self._sealer is not None

    def seal(self, session: SessionCiphers) -> None:
        """Seal what is sent from now on and expect the same of the peer, if the handshake agreed on that."""
        if session.is_sealed and not self.is_sealed:
            assert isinstance(self._decoder, FrameDecoder)
            self._uncork()
            self._sealer = Sealer(session.sending)
            self._decoder = SealedDecoder(session.receiving, self._decoder.take_rest())
            if self._transport is not None:
                self._transport.set_write_buffer_limits(high=BATCH_SIZE_BYTES_MAX)

    def become_proved(self, wire_version: int, queue_s: float, sharers: Callable[[], int] = alone) -> None:
        """Accept requests and full-sized frames from now on. queue_s, sharers: of the send window."""
        self.is_proved = True
        if wire_version >= features.RECEIPTS.since:
            self._outbox = Outbox(queue_s, sharers)
        if isinstance(self._decoder, FrameDecoder):
            self._decoder.allow_full_frames()

    def send(
        self, kind: FrameKind, request_id: int = 0, head: bytes = b"", body: Body = b"", *, is_transfer: bool = False
    ) -> None:
        """Queue a frame for sending; nothing happens on a closed connection. is_transfer: see `Message`.

        Raises FrameTooLarge, with nothing sent and the connection as it was.
        """
        if self._transport is None or self._transport.is_closing() or self._is_closing:
            return
        header, outbox = encode_frame(kind, request_id, head, len(body)), self._outbox
        if (
            not body
            or outbox is None
            or (not self.is_paused and outbox.pass_through(request_id, len(body), self._loop.time()))
        ):
            self._cork(header, body)
        else:
            outbox.add(Outgoing(kind, request_id, head, body), is_transfer=is_transfer)
            self._send_waiting()

    def unsend(self, request_id: int) -> bool:
        """Drop a frame unless all of it has left the outbox; return whether it was dropped."""
        is_begun = None if self._outbox is None else self._outbox.drop(request_id)
        if is_begun:
            self.send(FrameKind.PART, request_id)
        return is_begun is not None

    def _send_waiting(self) -> None:
        """Send from the outbox as far as there is room."""
        while self._outbox is not None and not self.is_paused and self.is_open:
            if (frame := self._outbox.take(self._loop.time(), has_window=self._has_window)) is None:
                break
            self._cork(encode_frame(frame.kind, frame.request_id, frame.head, len(frame.body)), frame.body)

    def _cork(self, header: bytes, body: Body) -> None:
        if not self._corked:
            self._loop.call_soon(self._uncork)
        self._corked.append(header)
        if body:
            self._corked.append(body)
            self._corked_bytes += len(body)
            if self._corked_bytes > CORKED_SIZE_BYTES_MAX:
                self._uncork()

    def _uncork(self) -> None:
        """Write what was corked, unless a thread is still sending what came before."""
        if self._lent_bytes:
            self.is_paused = self._lent_bytes + self._corked_bytes > WRITE_BUFFER_SIZE_BYTES
            return
        corked, size_bytes = self._corked, self._corked_bytes
        self._corked, self._corked_bytes = [], 0
        if not corked or self._transport is None or self._transport.is_closing():
            return
        if self._sealer is not None:
            if size_bytes < LENT_SIZE_BYTES_MIN or not self._lend_for_writing(corked, size_bytes):
                self._sealer.add(corked)
                self._write_sealed()
        elif len(corked) == 1:
            self._transport.write(corked[0])
        elif sum(map(len, corked)) <= JOINED_SIZE_BYTES:
            self._transport.write(b"".join(corked))
        else:
            self._transport.writelines(corked)

    def _lend_for_writing(self, pieces: list[Body], size_bytes: int) -> bool:
        """Return whether a thread has taken these pieces."""
        assert self._transport is not None
        assert self._sealer is not None
        if self.is_paused or self._is_closing or (job := send_in_thread(self._transport, self._sealer, pieces)) is None:
            return False
        self._lent_bytes = size_bytes
        self.is_paused = size_bytes > WRITE_BUFFER_SIZE_BYTES
        job.add_done_callback(self._on_written)
        return True

    def _on_written(self, job: "asyncio.Future[memoryview]") -> None:
        self._lent_bytes, self.is_paused = 0, False
        error = job.exception()
        if self._transport is None or self._transport.is_closing():
            return
        if error is not None:
            self._on_error(error)
            return
        self._transport.write(job.result())
        if self._is_closing:
            self.close()
            return
        self._write_sealed()
        self._uncork()
        self._send_waiting()
        self.on_room()

    def _write_sealed(self) -> None:
        """Seal what waits as far as there is room for it: unsent bytes exist once, sealed or not."""
        assert self._sealer is not None
        assert self._transport is not None
        # A write that fails closes the transport, and uvloop raises at the next one.
        while not self.is_paused and not self._transport.is_closing() and (sealed := self._sealer.take()):
            self._transport.write(sealed)

    def pause_writing(self) -> None:
        """Seal nothing more: the peer takes less than it is sent."""
        self.is_paused = True

    def resume_writing(self) -> None:
        """Go on."""
        self.is_paused = False
        if self._sealer is not None and self.is_open:
            self._write_sealed()
        self._send_waiting()
        self.on_room()

    def set_window(self, *, on: bool) -> None:
        """Send within the window, or without it."""
        had_window, self._has_window = self._has_window, on
        if had_window and not on:
            self._send_waiting()
            self._loop.call_soon(self.on_room)

    def send_handshake(self, messages: list[HandshakeMessage]) -> None:
        """Send messages of the handshake."""
        for message in messages:
            self.send(FrameKind.HELLO, head=encode_handshake(message))

    @property
    def unsent_bytes(self) -> int:
        """Bytes that the transport, a thread and the outbox hold because the peer did not take them yet."""
        if self._lent_bytes:
            return self._lent_bytes + self._corked_bytes + sum(self.waiting_bytes)
        return (self._transport.get_write_buffer_size() if self._transport is not None else 0) + sum(self.waiting_bytes)

    @property
    def waiting_bytes(self) -> tuple[int, int]:
        """Bytes of decisions and of transfers in the outbox."""
        outbox = self._outbox
        return (0, 0) if outbox is None else (outbox.decisions.size_bytes, outbox.transfers.size_bytes)

    @property
    def is_open(self) -> bool:
        """Whether frames can be sent."""
        return self._transport is not None and not self._transport.is_closing() and not self._is_closing

    def close(self) -> None:
        """Close after sending what is queued."""
        self._is_closing = True
        if self._lent_bytes:
            return
        self._uncork()
        if self._transport is None or self._transport.is_closing():
            return
        if self._sealer is not None:
            self._transport.writelines(list(iter(self._sealer.take, b"")))
        self._transport.close()

    def abort(self) -> None:
        """Close at once, without what is queued."""
        self._corked.clear()
        if self._transport is not None:
            self._transport.abort()
