"""Sorting more rows than fit into memory."""

from collections.abc import Iterable
from typing import Protocol


class Sorter(Protocol):
    """Sorts rows of equal size, with temporary disk space. All are added before the first is taken."""

    async def add(self, rows: Iterable[bytes]) -> list[bytes]:
        """Add rows. If the disk refuses some of these or earlier ones, return them, ascending."""
        ...

    async def take(self, limit: int) -> list[bytes]:
        """Remove and return up to `limit` of the smallest rows, ascending. Raises StoreError."""
        ...

    def close(self) -> None:
        """Free the disk space."""
        ...
