"""The keys of SSE-S3 as the ring state holds them, so that every data directory has a copy."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class StoreKeys:
    """wrapped: (salt, key wrapped by the master key) for the ids 1, 2 and so on; none is ever removed. fingerprint: of
    that master key. current_id: the key of new files, 0 while encryption is off. is_for_all: all buckets encrypt."""

    wrapped: tuple[tuple[bytes, bytes], ...] = ()
    fingerprint: str = ""
    current_id: int = 0
    is_for_all: bool = False

    @property
    def is_pending(self) -> bool:
        """Whether the newest key is not in use, because some member may not have stored it yet."""
        return self.current_id < len(self.wrapped)
