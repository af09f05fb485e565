"""The check that an upload leaves out no local folder."""

import os
from glob import has_magic
from math import inf
from typing import Any

from fsspec.implementations.local import LocalFileSystem


def check_readable(paths: Any, maxdepth: int | None) -> None:
    """Raise OSError for a folder that cannot be listed in full, which fsspec would take for an empty one."""
    local = LocalFileSystem()
    levels = inf if maxdepth is None else maxdepth
    given = [paths] if isinstance(paths, str | os.PathLike) else paths
    for path in map(os.fspath, given):
        if has_magic(path):
            # fsspec counts a pattern as one level, however deep its matches lie.
            for match in local.glob(path, maxdepth=maxdepth):
                _list_folders(local, match, levels - 1)
        else:
            _list_folders(local, path, levels)


def _list_folders(local: LocalFileSystem, path: str, levels: float) -> None:
    if levels < 1 or not local.isdir(path):
        return
    for entry in local.ls(path, detail=True):
        if entry["type"] == "directory":
            _list_folders(local, entry["name"], levels - 1)
