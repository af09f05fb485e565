"""The keys of SSE-S3 as the ring state holds them, so that every data directory has a copy."""

from dataclasses import dataclass

from blake3 import blake3

MARK_SIZE_BYTES = 8


@dataclass(frozen=True, slots=True)
class KeySet:
    """wrapped: (salt, key wrapped by the master key) for the ids 1, 2 and so on. fingerprint: of that master key."""

    wrapped: tuple[tuple[bytes, bytes], ...]
    fingerprint: str

    @property
    def mark(self) -> bytes:
        """Identifies the set. A rotation wraps every key anew, which makes another one."""
        return blake3(repr(self.wrapped).encode()).digest(MARK_SIZE_BYTES)


@dataclass(frozen=True, slots=True)
class StoreKeys:
    """wrapped, fingerprint: the set that new files use; no id is ever removed from it. current_id: the key of new
    files, 0 while encryption is off. is_for_all: all buckets encrypt. others: sets from the other side of a fork of
    the ring. They use the same ids for other keys, so a file's key is found by trying each."""

    wrapped: tuple[tuple[bytes, bytes], ...] = ()
    fingerprint: str = ""
    current_id: int = 0
    is_for_all: bool = False
    others: tuple[KeySet, ...] = ()

    @property
    def is_pending(self) -> bool:
        """Whether the newest key is not in use, because some member may not have stored it yet."""
        return self.current_id < len(self.wrapped)

    @property
    def sets(self) -> tuple[KeySet, ...]:
        """All sets, that of new files first."""
        return (KeySet(self.wrapped, self.fingerprint), *self.others) if self.wrapped else self.others
