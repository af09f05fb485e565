"""What a power cut would keep of real files, judged by the sync calls that Python code has made on them.

A sync of a file keeps its contents, and a sync of a directory keeps its entries. RocksDB's own calls are not seen.
"""

import os
from pathlib import Path


class SyncedFiles:
    """Follows the calls of this process, which are still carried out."""

    def __init__(self, monkeypatch):
        #: {inode: its state at its last sync}
        self._synced = {}
        #: Open descriptors keep the file system from using those inodes again.
        self._descriptors = []
        #: {new name of a file or directory: what was not synced in it when it got that name}
        self.at_rename = {}
        for name in ("fsync", "fdatasync"):
            monkeypatch.setattr(os, name, self._following_sync(getattr(os, name)))
        for name in ("rename", "replace"):
            monkeypatch.setattr(os, name, self._following_rename(getattr(os, name)))

    def _following_sync(self, call):
        def sync(file):
            call(file)
            self._note(Path(f"/proc/self/fd/{file if isinstance(file, int) else file.fileno()}"))

        return sync

    def _following_rename(self, call):
        def rename(source, target, **directories):
            if not directories:
                self.at_rename[Path(target).resolve()] = self.unsynced(Path(source))
            call(source, target, **directories)

        return rename

    def _note(self, path):
        self._descriptors.append(os.open(path, os.O_PATH))
        self._synced[path.stat().st_ino] = _state(path)

    def settle(self, root):
        """Count all that a directory has now as synced."""
        for path in (root, *root.rglob("*")):
            self._note(path)

    def kept(self, path):
        """Return the synced contents of a file, or {name: inode} of a directory."""
        return self._synced.get(path.stat().st_ino, {} if path.is_dir() else b"")

    def is_synced(self, path):
        return self.kept(path) == _state(path)

    def keeps_name(self, path):
        return self.kept(path.parent).get(path.name) == path.stat().st_ino

    def unsynced(self, root):
        """Return the relative paths of all in a tree that a power cut could change."""
        paths = (root, *root.rglob("*")) if root.is_dir() else (root,)
        return [str(path.relative_to(root)) for path in paths if not self.is_synced(path)]

    def close(self):
        for descriptor in self._descriptors:
            os.close(descriptor)


def _state(path):
    return {one.name: one.lstat().st_ino for one in path.iterdir()} if path.is_dir() else path.read_bytes()
