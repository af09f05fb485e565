"""Temporary disk space for uploads."""

from collections.abc import Sequence
from typing import Protocol


class Spool(Protocol):
    """Holds up to one slice of a chunk in each numbered slot. Nothing in it is durable or verified."""

    @property
    def held_bytes(self) -> int:
        """The size of the slots in use."""
        ...

    @property
    def is_disk_full(self) -> bool:
        """Whether the disk takes no new contents."""
        ...

    def allocated_bytes(self) -> int:
        """Return the space that the spool takes on the disk. Blocks, and raises OSError."""
        ...

    async def write(self, pieces: Sequence[bytes | bytearray | memoryview]) -> int:
        """Store the pieces of one slice, and return its slot. Raises StoreError."""
        ...

    async def extend(self, slot: int, offset: int, pieces: Sequence[bytes | bytearray | memoryview]) -> None:
        """Add pieces to a slot that holds the first `offset` bytes of its slice. Raises StoreError."""
        ...

    async def read(self, slots: Sequence[int], room: memoryview) -> None:
        """Fill the start of `room` with slices; it may end within the last one. Raises StoreError."""
        ...

    def release(self, slots: Sequence[int]) -> None:
        """Give slots back."""
        ...
