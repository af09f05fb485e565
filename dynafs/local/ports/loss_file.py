"""The file `lost-writes` in a data directory; see `membership.lost_writes`."""

from typing import Protocol


class LossFile(Protocol):
    """An operator may delete it at any time. Nothing here raises."""

    def path(self) -> str:
        """Return its path, empty if it does not exist."""
        ...

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of indexes that were set aside, and may have records which the node lacks."""
        ...

    def create(self) -> None:
        """Create it durably, if the disk allows that."""
        ...

    def read(self) -> bytes:
        """Return its contents, empty if they cannot be read."""
        ...

    def write(self, data: bytes) -> None:
        """Replace its contents, if it exists. A failure may leave it empty or cut short."""
        ...

    def remove(self) -> None:
        """Remove it, if it exists."""
        ...

    def written_ms(self) -> int:
        """Return when it was last written, 0 if that is unknown."""
        ...

    def end_waits(self) -> None:
        """Let no incomplete index wait for its missing files any more."""
        ...
