"""Reads and writes the file `lost-writes`, which says that acknowledged writes may have no replica left.

While it exists, garbage collection is stopped. `membership.lost_writes` decides when it is needed and what it contains.
An operator may delete it at any time, and the disk may be full, so nothing here raises.
"""

import os
from contextlib import suppress

from dynafs.local.storage.directory import sync_directory
from dynafs.local.storage.held_index import end_waits
from dynafs.local.storage.remains import Remains


class PosixLossFile:
    """Implements the LossFile port for a real data directory.

    remains: does the look-ups, which the status and offline commands need too.
    """

    def __init__(self, remains: Remains) -> None:
        self._remains = remains
        self._path = remains.loss_path

    def path(self) -> str:
        """Return the file's path, empty if it does not exist."""
        return self._remains.loss_file()

    def unchecked_indexes(self) -> list[str]:
        """Return the folders of indexes that were set aside, and may have records which the node lacks."""
        return self._remains.unchecked_indexes()

    def create(self) -> None:
        """Create the file durably, if the disk allows that."""
        with suppress(OSError):
            self._path.touch(0o600)
            sync_directory(self._path.parent)

    def read(self) -> bytes:
        """Return the contents, empty if they cannot be read."""
        with suppress(OSError):
            return self._path.read_bytes()
        return b""

    def write(self, data: bytes) -> None:
        """Replace the contents if the file exists. It is done in place, so that a full disk cannot keep old ones."""
        with suppress(OSError), self._path.open("r+b", buffering=0) as file:
            file.truncate()
            file.write(data)
            os.fsync(file.fileno())

    def remove(self) -> None:
        """Remove the file if it exists. The caller must have seen that the missing disk is back with all writes."""
        with suppress(OSError):
            self._path.unlink()

    def written_ms(self) -> int:
        """Return when the file was last written, 0 if that is unknown."""
        with suppress(OSError):
            return int(1000 * self._path.stat().st_mtime)
        return 0

    def end_waits(self) -> None:
        """Let no incomplete index wait for its missing files any more."""
        with suppress(OSError):
            end_waits(self._remains.index_home)
