"""Messages to store, read and check chunks."""

from typing import Annotated, ClassVar, NamedTuple

import msgspec
from crc32c import crc32c

from dynafs.wire.messages.message import ChunkId, Count, Message, Question, Stored, UploadId


class StoreChunk(Question[Stored], frozen=True):
    """Store the body under this id, durably, with a reference from one upload of one file.

    hint_for: the owner that failed; keep the chunk until it is handed off. is_counted: the ack counts for the writer's
    quorum, so there may be no other copy. ring_version: as in ReadRecord. keeps_release: this is a repair, so a
    released reference stays released; nodes up to 0.2.0 ignore it.

    checksum: a `transfer_checksum`, which the receiver verifies instead of the hash. Only for a sender that has
    computed the id from this body, after its CRC. Nodes up to 0.2.0 ignore it, and hash the body.

    is_followed: the upload goes on without this reply, so a slow disk may wait a little for its next chunk.
    """

    is_write: ClassVar[bool] = True
    is_transfer: ClassVar[bool] = True

    chunk_id: ChunkId
    upload_id: UploadId
    key: bytes
    hint_for: str = ""
    is_counted: bool = False
    ring_version: int = 0
    keeps_release: bool = False
    checksum: int | None = None
    is_followed: bool = False


class StoreHint(Question[Stored], frozen=True):
    """Send your copy of this chunk to `target`, an owner that its writer has left out. The reply means that the hint is
    durable."""

    since: ClassVar[int] = 7

    target: str
    key: bytes
    chunk_id: ChunkId
    upload_id: UploadId


class ChunkReply(Message, frozen=True):
    """Body: the chunk, verified by the sender when it read it. With a checksum, only the range that was asked for; see
    `ReadChunk.checksum_of`."""

    checksum: int | None = None


class ReadChunk(Question[ChunkReply], frozen=True):
    """Return the chunk, or only its bytes from start to stop (exclusive) if there are any.

    A reply without a checksum has the whole chunk.
    """

    is_transfer: ClassVar[bool] = True

    chunk_id: ChunkId
    start: Count = 0
    stop: Count = 0

    def checksum_of(self, body: bytes | bytearray | memoryview) -> int:
        """Return the checksum of a range, which protects it on its way: the receiver cannot compare it with the id."""
        return int(crc32c(body, crc32c(b"%b %d %d" % (self.chunk_id, self.start, self.stop))))


class PieceRange(NamedTuple):
    """The bytes of a chunk or fragment from start to stop (exclusive)."""

    piece_id: ChunkId
    start: Count
    stop: Count


class PrefetchChunks(Question[Stored], frozen=True):
    """Load these ranges into the page cache, as far as you have them: reads follow. The reply promises nothing."""

    since: ClassVar[int] = 7

    ranges: Annotated[list[PieceRange], msgspec.Meta(max_length=1024)]


class ChunkStates(Message, frozen=True):
    """One of "present", "missing", "quarantined" per chunk, in the order requested; or an error code after verifying
    it. unreferenced: how many of the present ones lack the reference that StatChunks asked about.
    is_nearly_full: the node's remaining space is for clients; only in replies to ConfirmReferences. hashes: if
    StatChunks wants them, those of the present pieces, concatenated."""

    states: list[str]
    unreferenced: int = 0
    is_nearly_full: bool = False
    hashes: bytes = b""


class StatChunks(Question[ChunkStates], frozen=True):
    """Return the state of these chunks. chunk_ids: concatenated, at most 1024.

    verify: read them, and return the error code of those that fail. upload_id: count the missing references of this
    upload, too. wants_hashes: with verify, return the hash of what was read; nodes up to 0.3.0 ignore it.
    """

    chunk_ids: bytes
    verify: bool = False
    upload_id: bytes = b""
    wants_hashes: bool = False


_Position = Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)]
_Size = Annotated[int, msgspec.Meta(ge=0, lt=1 << 32)]
NOWHERE = (0, 0, 0)


class ChunkPlaces(Message, frozen=True):
    """(segment, offset, plain size) of each chunk, in the order requested; NOWHERE for one that is missing."""

    places: list[tuple[_Position, _Position, _Size]]


class LocateChunks(Question[ChunkPlaces], frozen=True):
    """Return where these chunks are on the disk, so that they can be read in that order. chunk_ids: as in
    StatChunks."""

    since: ClassVar[int] = 7
    is_transfer: ClassVar[bool] = True

    chunk_ids: bytes
