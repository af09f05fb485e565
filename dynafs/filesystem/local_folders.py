"""The check that an upload leaves out no local folder."""

from typing import Any

from fsspec.implementations.local import LocalFileSystem


def check_readable(paths: Any, maxdepth: int | None) -> None:
    """Raise OSError for a folder that cannot be listed in full, which fsspec would take for an empty one."""
    local = LocalFileSystem()
    depth = None if maxdepth is None else max(1, maxdepth - 1)
    for path in local.expand_path(paths, recursive=maxdepth != 1, maxdepth=depth):
        if local.isdir(path):
            local.ls(path, detail=True)
