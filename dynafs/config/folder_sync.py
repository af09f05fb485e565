"""Makes a new name durable in a folder that a user has chosen."""

import os
from contextlib import suppress
from pathlib import Path


def sync_folder_if_possible(folder: Path) -> None:
    """Sync a folder's entries. Windows, some network file systems and a folder without read access do not allow it."""
    with suppress(OSError):
        descriptor = os.open(folder, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
