"""The folder that an export writes to.

It starts empty, so it contains no symbolic links. The export's own entries begin with an underscore, which no bucket
name does.
"""

import errno
import os
import re
from collections.abc import Iterable, Sequence
from pathlib import Path

from dynafs.config.path_checks import lexists
from dynafs.core.files import FileName
from dynafs.errors import StoreRefused
from dynafs.local.storage.directory import PRIVATE_DIRECTORY

REPORT_FILE = "_report.jsonl"
PARTIAL_FILE = "_partial"
RENAMED_FOLDER = "_renamed"
VERSIONS_FOLDER = "_versions"
#: Characters of a path's end that a substitute name keeps.
KEPT_LENGTH = 100
#: The file system rejects the name, as opposed to failing.
_NAME_ERRNOS = (errno.ENAMETOOLONG, errno.EINVAL, errno.EILSEQ, errno.ENOTDIR, errno.EEXIST)


class Target:
    """Writes files, each completely or not at all. All methods raise OSError."""

    def __init__(self, path: Path, sources: Sequence[Path]) -> None:
        """Create the folder. Raises StoreRefused if it has entries or is inside a source."""
        for source in sources:
            if path.resolve().is_relative_to(source.resolve()):
                raise StoreRefused(f"{path} is inside the data directory {source}; export to another place")
        path.mkdir(mode=PRIVATE_DIRECTORY, parents=True, exist_ok=True)
        if any(one.name != "lost+found" for one in path.iterdir()):
            raise StoreRefused(f"{path} is not empty; export to a new or empty folder")
        self._path = path
        self._renamed = 0

    def make_folder(self, name: str) -> str:
        """Create a folder and its parents. Return why the name is unusable, empty on success."""
        return self._create(name, None)

    def write(
        self, name: FileName, pieces: Iterable[bytes | memoryview], modified_ms: int, obstacle: str
    ) -> tuple[str, str]:
        """Write a file. Return its relative path, and the reason if that is a substitute.

        obstacle: a reason for a substitute name that the caller knows already, or empty.
        """
        partial = self._path / PARTIAL_FILE
        try:
            with partial.open("xb") as file:
                file.writelines(pieces)
                file.flush()
                os.utime(partial, ns=(modified_ms * 1_000_000,) * 2)
                os.fsync(file.fileno())
            obstacle = obstacle or self._create(str(name), partial)
            return (self._rename(name, partial) if obstacle else str(name)), obstacle
        finally:
            partial.unlink(missing_ok=True)

    def _create(self, name: str, file: Path | None) -> str:
        if any(part in ("", ".", "..") for part in name.split("/")):
            return "a part of the name is empty, '.' or '..'"
        path = self._path / name
        try:
            (path if file is None else path.parent).mkdir(parents=True, exist_ok=True)
            if file is not None:
                if lexists(path):
                    return "the file system takes the name for that of another file"
                file.rename(path)
        except UnicodeEncodeError:
            return "the locale cannot encode the name"
        except OSError as error:
            if error.errno not in _NAME_ERRNOS:
                raise
            return os.strerror(error.errno).lower()
        return ""

    def _rename(self, name: FileName, file: Path) -> str:
        self._renamed += 1
        readable = re.sub(r"[^A-Za-z0-9._-]", "_", str(name)[-KEPT_LENGTH:]).rstrip(".")
        substitute = f"{RENAMED_FOLDER}/{self._renamed}-{readable}"
        (self._path / RENAMED_FOLDER).mkdir(exist_ok=True)
        file.rename(self._path / substitute)
        return substitute
