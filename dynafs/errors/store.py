"""Errors of a node's local storage."""

from dynafs.errors.root import DynafsError


class StoreError(DynafsError):
    """An operation on this node's disk failed."""


class StoreFailed(StoreError):
    """The operating system reported an error for a read or a write."""

    code = "store_failed"
    retryable = True


class StoreFull(StoreError):
    """The disk is too full for the write."""

    code = "store_full"


class HintsFull(StoreError):
    """The fallback has reached its limit for hints. Anti-entropy will update the replica node instead."""

    code = "hints_full"


class StoreRefused(StoreError):
    """The data directory cannot be opened: it is locked, has a newer format, or belongs to another cluster or node."""

    code = "store_refused"


class StoreCorrupt(StoreError):
    """Stored bytes do not match their checksum."""

    code = "store_corrupt"


class ChunkMissing(StoreError):
    """This node has no replica of the chunk."""

    code = "chunk_missing"


class ChunkCorrupt(StoreError):
    """This node's replica of the chunk is damaged and was quarantined."""

    code = "chunk_corrupt"


class ChunkMismatch(StoreError):
    """Bytes sent as a chunk do not hash to its id; they were rejected."""

    code = "chunk_mismatch"

    def __init__(self, expected: str, actual: str) -> None:
        super().__init__(f"the received bytes hash to {actual}, not {expected}", expected=expected, actual=actual)
