"""Recognises the data directories of other object stores.

Whoever starts dynafs on one expects to find their objects. They would get an empty store, whose files the other program
may serve as buckets, or remove.
"""

import glob
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from dynafs.errors import StoreRefused
from dynafs.local.storage.directory import IDENTITY_FILE, OWNER_FILE

#: {pattern of an entry: the program that keeps it in its data or metadata directory}
MARKERS = {
    ".minio.sys": "MinIO",
    "garage-marker": "Garage",
    "cluster_layout": "Garage",
    "node_key.pub": "Garage",
    "vol_dir.uuid": "SeaweedFS",
    "filerldb2": "SeaweedFS",
    "*[0-9].vif": "SeaweedFS",
}


def check_no_other_store(home: Path) -> None:
    """Raise StoreRefused if a new data or index directory would be inside another store's. Changes nothing."""
    for folder in _enclosing(Path(os.path.realpath(home))):
        if any(os.path.lexists(folder / name) for name in (IDENTITY_FILE, OWNER_FILE)):
            return  # a store that exists must keep starting
        for pattern, program in MARKERS.items():
            if found := next(glob.iglob(pattern, root_dir=folder), None):  # noqa: PTH207  Path.glob raises some errors
                guide = "from-minio.md#copy-an-old-volume" if program == "MinIO" else "operating/mirror.md"
                raise StoreRefused(
                    f"{folder} is a data directory of {program} (it has {found}), whose format dynafs cannot read; "
                    f"choose a directory outside it, and copy the objects with `dynafs mirror` while {program} runs "
                    f"(see {guide} in the manual)"
                )


def _enclosing(path: Path) -> Iterator[Path]:
    """Yield a directory and its parents, up to its mount point."""
    for folder in (path, *path.parents):
        # A folder for everyone belongs to no store, although /tmp is SeaweedFS's default.
        if folder != path and os.path.lexists(folder) and folder.stat().st_mode & stat.S_ISVTX:
            return
        yield folder
        if os.path.ismount(folder):
            return
