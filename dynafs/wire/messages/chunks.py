"""Messages to store, read and check chunks."""

from dynafs.wire.messages.message import ChunkId, Message, Question, Stored, UploadId


class StoreChunk(Question[Stored], frozen=True):
    """Store the body under this id, durably, with a reference from one upload of one file.

    hint_for: the owner that failed; keep the chunk until it is handed off. is_counted: the ack counts for the writer's
    quorum, so there may be no other copy. ring_version: as in ReadRecord.
    """

    chunk_id: ChunkId
    upload_id: UploadId
    key: bytes
    hint_for: str = ""
    is_counted: bool = False
    ring_version: int = 0


class ChunkReply(Message, frozen=True):
    """Body: the chunk, verified by the sender when it read it."""


class ReadChunk(Question[ChunkReply], frozen=True):
    """Return the chunk."""

    chunk_id: ChunkId


class ChunkStates(Message, frozen=True):
    """One of "present", "missing", "quarantined" per chunk, in the order requested; or an error code after verifying
    it. unreferenced: how many of the present ones lack the reference that StatChunks asked about."""

    states: list[str]
    unreferenced: int = 0


class StatChunks(Question[ChunkStates], frozen=True):
    """Return the state of these chunks. chunk_ids: concatenated, at most 1024.

    verify: read them, and return the error code of those that fail. upload_id: count the missing references of this
    upload, too.
    """

    chunk_ids: bytes
    verify: bool = False
    upload_id: bytes = b""
