"""Checks that a node's disks are mounted, if `storage.require_mount` is set.

Without the check, an unmounted disk looks lost, and the node copies its data from peers onto the root file system.
"""

import os
from pathlib import Path

from dynafs.config import StorageSettings
from dynafs.errors import StoreRefused


def check_mounts(data_dir: Path, settings: StorageSettings, *, may_be_nested: bool = False) -> None:
    """Raise StoreRefused if a disk that the settings require is not mounted. Changes nothing.

    may_be_nested: the directories may be one level further down, as those of a machine's nodes are.
    """
    if not settings.require_mount:
        return
    parent_count = 2 if may_be_nested else 1
    for path in filter(None, (str(data_dir), settings.index_dir)):
        real = Path(os.path.realpath(path))
        candidates = (real, *real.parents[:parent_count])
        if not any(map(_is_disk, candidates)):
            raise StoreRefused(
                f"no disk is mounted at {real} or {real.parent}, and storage.require_mount is set; mount the disk"
            )


def _is_disk(path: Path) -> bool:
    """Return whether a path is the mount point of a file system other than the root one."""
    # A sandbox, such as systemd's, bind-mounts directories of the root file system.
    return os.path.ismount(path) and path.stat().st_dev != Path("/").stat().st_dev
