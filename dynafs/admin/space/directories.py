"""Measures a node's files as `du` does: allocated blocks, and a file with several names once."""

import os
import stat
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

from dynafs.config.path_checks import exists, is_file
from dynafs.local.observe.failures import sendable
from dynafs.local.storage import directory
from dynafs.objects.auditing.logs import SUFFIXES

#: Unit of `st_blocks`.
BLOCK_SIZE_BYTES = 512
#: {use: how the names of its entries begin}. A file with several names counts for the first use.
_USES = {
    "segments": ("segments/",),
    "index": ("index/",),
    "checkpoints": (f"{directory.CHECKPOINTS_FOLDER}/", f"{directory.SNAPSHOT_FOLDER}/"),
    "aside": (directory.ASIDE_PREFIX, f"index.{directory.ASIDE_PREFIX}"),
    "reserved": (f"{directory.BALLAST_FILE}/",),
    "logs": ("audit.log",),
    "files": ("",),
}


class Device(msgspec.Struct):
    """A file system on which a node has files.

    number: the device number, which is unique on its machine.
    own_bytes: the node's part of `used_bytes`.
    uses: what the node's files there are used for, such as "segments".
    """

    number: int
    path: str
    size_bytes: int
    used_bytes: int
    free_bytes: int
    own_bytes: int = 0
    uses: set[str] = set()


class Measured(msgspec.Struct, frozen=True):
    """The measured sizes of a node's files.

    uses: the number of bytes for each use.
    aside: the paths of the folders that were set aside.
    largest_log: the size and path of the largest log file.
    """

    uses: dict[str, int] = {}
    devices: list[Device] = []
    aside: list[str] = []
    largest_log: tuple[int, str] = (0, "")


class Directories:
    """The data directory of one node, the directory of its index, and its audit log."""

    def __init__(self, data: Path, index_home: Path, audit_path: str) -> None:
        self._homes = dict.fromkeys((data.absolute(), index_home.absolute()))
        self._audit = Path(audit_path).absolute() if audit_path else None

    def measure(self, spool_bytes: int) -> Measured:
        """Look at every file. Blocks, and raises OSError.

        spool_bytes: the space of the spool, a file without a name on the device of the segments.
        """
        uses = Counter(spool=spool_bytes)
        devices: dict[int, Device] = {}
        seen: set[tuple[int, int]] = set()
        entries = sorted(self._entries(), key=lambda entry: list(_USES).index(entry[0]))
        largest_log = 0, ""
        for use, entry in entries:
            for path, status in _walk(entry, follows_link=use != "files"):
                if (status.st_dev, status.st_ino) in seen:
                    continue
                seen.add((status.st_dev, status.st_ino))
                if status.st_dev not in devices:
                    devices[status.st_dev] = _device_of(path, status.st_dev)
                size_bytes = status.st_blocks * BLOCK_SIZE_BYTES
                devices[status.st_dev].own_bytes += size_bytes
                devices[status.st_dev].uses.add(use)
                # Files that grow are allocated ahead of their end.
                ahead_bytes = max(size_bytes - status.st_size, 0) if use in ("segments", "index") else 0
                uses[use] += size_bytes - ahead_bytes
                uses["reserved"] += ahead_bytes
                if use == "logs":
                    largest_log = max(largest_log, (size_bytes, sendable(str(path))))
        for device in devices.values():
            if "segments" in device.uses:
                device.own_bytes += spool_bytes
        aside = [sendable(str(path)) for use, path in entries if use == "aside"]
        return Measured(dict(uses), [*devices.values()], aside, largest_log)

    def _entries(self) -> Iterator[tuple[str, Path]]:
        for home in self._homes:
            for path in sorted(home.iterdir()):
                use = next(use for use, starts in _USES.items() if f"{path.name}/".startswith(starts))
                if use != "files" or not _is_foreign(path):
                    yield use, path
        if self._audit is not None:
            with suppress(OSError):  # the audit log reports that itself
                beside = self._audit.parent.iterdir()
                names = {self._audit.name + suffix for suffix in SUFFIXES.values()}
                yield from (("logs", one) for one in beside if names & {one.name, one.stem} and is_file(one))


def _is_foreign(path: Path) -> bool:
    """Return whether an entry is the directory of another node, or closed to this one, as lost+found is."""
    try:
        return any(exists(path / name) for name in (directory.IDENTITY_FILE, directory.OWNER_FILE))
    except PermissionError:
        return True


def _walk(path: Path, *, follows_link: bool = False) -> Iterator[tuple[Path, os.stat_result]]:
    # Compaction removes files at any time.
    with suppress(FileNotFoundError, PermissionError):
        status = path.stat(follow_symlinks=follows_link)
        yield path, status
        if stat.S_ISDIR(status.st_mode):
            for below in path.iterdir():
                yield from _walk(below)


def _device_of(path: Path, number: int) -> Device:
    status = os.statvfs(path)
    size, used, free = (
        status.f_frsize * one for one in (status.f_blocks, status.f_blocks - status.f_bfree, status.f_bavail)
    )
    return Device(number, sendable(str(path.parent if path.parent.stat().st_dev == number else path)), size, used, free)
