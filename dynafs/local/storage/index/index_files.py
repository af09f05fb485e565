"""Inspects the files in the directory of the index, a RocksDB database, without opening the database.

The file CURRENT names the manifest in use (MANIFEST-*). The manifest lists the tables (*.sst), which hold the rows.
Newer writes are only in the write-ahead logs (*.log).
"""

import os
from contextlib import suppress
from pathlib import Path

from dynafs.config.obstacles import raise_if_obstacle
from dynafs.local.storage.listing import files_in

CURRENT_FILE = "CURRENT"
#: Marks an index in which a checksum has failed, until all of it is verified. Empty, to fit on a full disk.
DAMAGED_FILE = "DAMAGED"


def data_files(index: Path) -> list[Path]:
    """Return the tables and logs. Raises OSError."""
    return [*files_in(index, suffix=".sst"), *files_in(index, suffix=".log")]


def manifests(index: Path) -> list[Path]:
    """Return all manifests, the newest first. Raises OSError."""
    return sorted(files_in(index, "MANIFEST-"), key=lambda path: (len(path.name), path.name), reverse=True)


def current_manifest(index: Path) -> Path | None:
    """Return the manifest that CURRENT names, None if either is missing or CURRENT is damaged. Raises OSError."""
    try:
        contents = (index / CURRENT_FILE).read_bytes()
    except OSError as error:
        raise_if_obstacle(error)
        return None
    return next((manifest for manifest in manifests(index) if contents == current_naming(manifest)), None)


def is_older(index: Path, copy: Path) -> bool:
    """Return whether an index has gone back behind an earlier copy of itself; False if that cannot be told.

    A manifest only grows, until one with a higher number replaces it.
    """
    copy_position = manifest_position(copy)
    index_position = manifest_position(index)
    return copy_position is not None and index_position is not None and index_position < copy_position


def manifest_position(index: Path, *, is_synced: bool = False) -> tuple[int, int] | None:
    """Return the number and size of the current manifest, None if it is missing.

    is_synced: sync the manifest, so that it has at least this size after a power cut.
    """
    with suppress(OSError, ValueError):
        if (manifest := current_manifest(index)) is not None:
            size_bytes = manifest.stat().st_size
            if is_synced:
                with manifest.open("rb") as file:
                    os.fdatasync(file)
            return int(manifest.name.removeprefix("MANIFEST-")), size_bytes
    return None


def current_naming(manifest: Path) -> bytes:
    """Return the contents of a CURRENT file for a manifest."""
    return f"{manifest.name}\n".encode()
