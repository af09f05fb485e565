"""Where a store lives that was imported from MinIO: in a folder of MinIO's drive, which MinIO ignores."""

import os
from pathlib import Path

from dynafs.config.endpoint import MANAGED_FOLDER

STORE_FOLDER = ".dynafs"
#: Relative to a data directory. It exists from the beginning of an import on.
STATE_FILE = f"{MANAGED_FOLDER}/minio-import.json"


def is_imported(data: Path) -> bool:
    """Return whether an import into a data directory has begun."""
    return os.path.lexists(data / STATE_FILE)


def store_in(directory: Path) -> Path:
    """Return the data directory that a --data stands for."""
    return directory / STORE_FOLDER if is_imported(directory / STORE_FOLDER) else directory
