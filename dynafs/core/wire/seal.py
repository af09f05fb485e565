"""Sealed records: what a connection between nodes carries after its handshake, encrypted and authenticated.

    0        4             4 + n    20 + n
    | length | n bytes     | tag    |

The bytes inside are a stream of frames (`frames`), cut anywhere: all small frames of one round of the event loop share
a record, a large body takes several. So nothing of a frame can be read on the way, not even its kind and its length.
The length of a record (big-endian) is authenticated with it; records have the order in which they were sealed.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from struct import Struct

from dynafs.core.wire.buffers import uncleared_buffer
from dynafs.core.wire.frames import Frame, FrameDecoder
from dynafs.core.wire.noise import TAG_SIZE_BYTES, Cipher, Data
from dynafs.errors import RemoteProtocolError

_LENGTH = Struct(">I")
OVERHEAD_SIZE_BYTES = _LENGTH.size + TAG_SIZE_BYTES
#: The record size that every node accepts.
RECORD_SIZE_BYTES_MAX = 64 << 10
#: What nodes with `features.LARGE_RECORDS` accept. After each record, a thread must get the GIL back; a large one still
#: stays in a processor's cache while it is opened.
LARGE_RECORD_SIZE_BYTES_MAX = 256 << 10
#: Pieces up to this size are copied together into one record; larger ones are encrypted from where they are.
JOINED_SIZE_BYTES_MAX = 16 << 10
#: Sealed at once: a few tenths of a millisecond.
BATCH_SIZE_BYTES_MAX = 1 << 20
#: A read between frames is short, since a thread may take over.
FIRST_READ_SIZE_BYTES = 64 << 10
#: Other reads take a large record and what follows it.
READ_SIZE_BYTES = LARGE_RECORD_SIZE_BYTES_MAX + (4 << 10)
#: In the larger buffer, a record that begins in a first read need not be moved.
RECEIVE_BUFFER_SIZE_BYTES_MIN = 16 << 10
RECEIVE_BUFFER_SIZE_BYTES_MAX = FIRST_READ_SIZE_BYTES + READ_SIZE_BYTES


class Sealer:
    """Seals what is to be sent, a bounded part at a time."""

    __slots__ = ("_cipher", "_waiting")

    def __init__(self, cipher: Cipher) -> None:
        self._cipher = cipher
        #: contents of the next records
        self._waiting: deque[Data] = deque()

    def add(self, pieces: Sequence[Data], record_bytes: int = RECORD_SIZE_BYTES_MAX) -> None:
        """Queue bytes behind those that wait. They must not change until they are sealed."""
        if sum(map(len, pieces)) <= JOINED_SIZE_BYTES_MAX:
            self._waiting.append(b"".join(pieces))
        else:
            self._waiting.extend(_contents(pieces, record_bytes))

    def take(self, size_bytes_max: int = BATCH_SIZE_BYTES_MAX) -> bytes | bytearray:
        """Return the next sealed records, or empty bytes if nothing is waiting.

        size_bytes_max: the limit for the result, which must leave room for at least one record.
        """
        if len(self._waiting) == 1 and len(self._waiting[0]) <= JOINED_SIZE_BYTES_MAX:
            content = self._waiting.popleft()
            length = _LENGTH.pack(len(content))
            return length + self._cipher.encrypt(content, length)
        return self._take_batch(size_bytes_max) if self._waiting else b""

    def _take_batch(self, size_bytes_max: int) -> bytearray:
        taken = []
        size_bytes = 0
        while self._waiting and size_bytes + len(self._waiting[0]) <= size_bytes_max:
            content = self._waiting.popleft()
            taken.append(content)
            size_bytes += len(content)
        sealed = uncleared_buffer(size_bytes + OVERHEAD_SIZE_BYTES * len(taken))
        view = memoryview(sealed)
        start = 0
        for content in taken:
            length = _LENGTH.pack(len(content))
            end = start + len(content) + OVERHEAD_SIZE_BYTES
            view[start : start + _LENGTH.size] = length
            self._cipher.encrypt_into(content, length, view[start + _LENGTH.size : end])
            start = end
        return sealed


def _contents(pieces: Sequence[Data], record_bytes: int) -> Iterator[Data]:
    """Cut bytes into the contents of records."""
    small: list[Data] = []
    size_bytes = 0
    for piece in pieces:
        if len(piece) > JOINED_SIZE_BYTES_MAX or size_bytes + len(piece) > RECORD_SIZE_BYTES_MAX:
            if small:
                yield b"".join(small)
            small = []
            size_bytes = 0
        if len(piece) > JOINED_SIZE_BYTES_MAX:
            view = memoryview(piece)
            for start in range(0, len(view), record_bytes):
                yield view[start : start + record_bytes]
        else:
            small.append(piece)
            size_bytes += len(piece)
    if small:
        yield b"".join(small)


class SealedDecoder:
    """Opens records and hands what is in them to a FrameDecoder, whose place it takes. Raises RemoteProtocolError once;
    then it is spent."""

    __slots__ = ("_buffer", "_cipher", "_end", "_frames", "_start", "_view", "has_progressed")

    def __init__(self, cipher: Cipher, received: bytes) -> None:
        """Start decoding where the handshake has ended.

        received: bytes that have already arrived behind the handshake. The next `buffer_updated` decodes them.
        """
        self._cipher = cipher
        self._frames = FrameDecoder()
        self._frames.allow_full_frames()
        #: whether the last bytes completed a record. Others are no sign of life: with a changed length a record might
        #: swallow whatever follows it.
        self.has_progressed = False
        self._buffer = bytearray(RECEIVE_BUFFER_SIZE_BYTES_MIN)
        self._buffer[: len(received)] = received
        self._view = memoryview(self._buffer)
        self._start = 0
        self._end = len(received)

    @property
    def unfinished(self) -> tuple[int, int] | None:
        """As in FrameDecoder; only bytes of whole records count."""
        return self._frames.unfinished

    @property
    def missing_bytes(self) -> int:
        """As in FrameDecoder."""
        return self._frames.missing_bytes

    def get_buffer(self) -> memoryview:
        """Return memory for the next received bytes; never empty."""
        if self._start == self._end:
            self._start = self._end = 0
            return self._view[: READ_SIZE_BYTES if self._frames.missing_bytes else FIRST_READ_SIZE_BYTES]
        if self._end == len(self._buffer) or self._start > FIRST_READ_SIZE_BYTES:
            self._make_room()
        return self._view[self._end : self._start + READ_SIZE_BYTES]

    def _make_room(self) -> None:
        """Move what is not opened yet to the front; of a larger buffer when this one was filled for the first time."""
        kept = self._view[self._start : self._end]
        if len(self._buffer) < RECEIVE_BUFFER_SIZE_BYTES_MAX:
            self._buffer = bytearray(RECEIVE_BUFFER_SIZE_BYTES_MAX)
            self._view = memoryview(self._buffer)
        self._view[: len(kept)] = kept
        self._start = 0
        self._end = len(kept)

    def buffer_updated(self, size_bytes: int) -> list[Frame]:
        """Return the frames completed by `size_bytes` new bytes in the lent memory."""
        self._end += size_bytes
        self.has_progressed = False
        frames: list[Frame] = []
        start = self._start
        while self._end - start >= OVERHEAD_SIZE_BYTES:
            (content_size_bytes,) = _LENGTH.unpack_from(self._buffer, start)
            if content_size_bytes > LARGE_RECORD_SIZE_BYTES_MAX:
                raise RemoteProtocolError(f"a sealed record of {content_size_bytes} bytes is over the limit")
            content = start + _LENGTH.size
            end = content + content_size_bytes + TAG_SIZE_BYTES
            if end > self._end:
                break
            frames += self._open(self._view[content:end], self._view[start:content], content_size_bytes)
            self._start = end
            self.has_progressed = True
            start = end
        return frames

    def _open(self, sealed: memoryview, length: memoryview, size_bytes: int) -> list[Frame]:
        """Return the frames that a record completes. If it fits, it is decrypted into the frame decoder's memory."""
        room = self._frames.get_buffer()
        if len(room) >= size_bytes:
            self._cipher.decrypt_into(sealed, length, room[:size_bytes])
            return self._frames.buffer_updated(size_bytes)
        return self._frames.feed(self._cipher.decrypt(sealed, length))
