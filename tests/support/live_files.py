"""The files of a running store. RocksDB removes obsolete manifests and logs in the background, at any time."""

import os
import shutil
from contextlib import suppress
from pathlib import Path


def copy_live(source: Path, target: Path) -> Path:
    """Copy a directory without its sockets, and without files that vanish meanwhile."""

    def copy(file: str, to: str) -> None:
        with suppress(FileNotFoundError):
            shutil.copy2(file, to)

    return shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"), copy_function=copy)


def current_manifest(index: Path) -> Path:
    return index / (index / "CURRENT").read_text().strip()


def drop_attributes(path: Path) -> None:
    """Remove the extended attributes, as a copy by tar does."""
    for name in os.listxattr(path):
        if name.startswith("user."):
            os.removexattr(path, name)
