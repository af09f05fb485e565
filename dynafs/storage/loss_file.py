"""The LossFile port of a real data directory."""

import os
from contextlib import suppress
from pathlib import Path

from dynafs.storage.remains import Remains


class PosixLossFile:
    """The file that `Remains` names, whoever has created it."""

    def __init__(self, remains: Remains) -> None:
        self._remains = remains

    def path(self) -> str:
        """Return its path, empty if it does not exist."""
        return self._remains.loss_file()

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of indexes that were set aside, and may have records which the node lacks."""
        return self._remains.unchecked_indexes()

    def create(self) -> None:
        """Create it durably, if the disk allows that."""
        self._remains.note_loss()

    def read(self) -> bytes:
        """Return its contents, empty if they cannot be read."""
        with suppress(OSError):
            if path := self.path():
                return Path(path).read_bytes()
        return b""

    def write(self, data: bytes) -> None:
        """Replace its contents in place, so that a full disk cannot keep outdated ones."""
        if path := self.path():
            with suppress(OSError), Path(path).open("r+b", buffering=0) as file:
                file.truncate()
                file.write(data)
                os.fsync(file.fileno())

    def remove(self) -> None:
        """Remove it, if it exists."""
        if path := self.path():
            with suppress(OSError):
                Path(path).unlink()
