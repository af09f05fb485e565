"""A whole volume: its buckets, its objects, and MinIO's own files."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from dynafs.from_minio.volume.agreement import majority_of
from dynafs.from_minio.volume.contents import read_whole
from dynafs.from_minio.volume.drives import FORMAT_FILE, FS, ErasureSet, Layout, layout_of
from dynafs.from_minio.volume.fs_tree import FsTree
from dynafs.from_minio.volume.model import SYSTEM, Entry, Stray, Unreadable, reason_of
from dynafs.from_minio.volume.pools import GivenPool, ListedPool, missing_pools, pools_in
from dynafs.from_minio.volume.xl_tree import XlTree

SYSTEM_FILE_SIZE_BYTES_MAX = 16 << 20
#: The binary files in .minio.sys begin with their format and its version.
HEADER_SIZE_BYTES = 4
_BUCKET = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]")


class Volume:
    """The drives of one MinIO server, in any order."""

    def __init__(self, drives: Sequence[Path]) -> None:
        """Raise Unreadable if no drive is usable, or if they do not belong together."""
        try:
            self.layout, self.tree = self._opened(layout_of(drives))
        except OSError as error:
            raise Unreadable(reason_of(error)) from None

    def _opened(self, layout: Layout) -> tuple[Layout, FsTree | XlTree]:
        return layout, FsTree(layout.sets[0][0] or Path()) if layout.name == FS else XlTree(layout.sets, layout.healing)

    def gaps(self) -> Iterator[str]:
        """Yield why whole objects or settings could be missing without a trace."""
        layout = self.layout
        for drives in layout.sets:
            if (missing := sum(one is None or one in layout.healing for one in drives)) >= majority_of(len(drives)):
                yield f"{missing} of the {len(drives)} drives of an erasure set are missing or still healing"
        used = [reason for drive, reason in layout.unusable.items() if os.path.lexists(drive / SYSTEM)]
        if len(used) > sum(drives.count(None) for drives in layout.sets):
            yield f"no erasure set lacks a drive, but {used[0]}"
        try:
            if reason := missing_pools(self.listed_pools(), [_given_pool(pool) for pool in layout.pools]):
                yield reason
        except Unreadable as error:
            yield f"the list of pools cannot be read: {error}"

    def folders(self) -> dict[str, bool]:
        """Return the folders that any drive has with a bucket's name, in order, and whether each is a bucket.

        A stale drive still has the folders of deleted buckets. Raises Unreadable.
        """
        found: dict[str, bool] = {}
        for drives in self.layout.sets:
            try:
                listed = {drive: bucket_folders(drive) for drive in drives if drive is not None}
            except OSError as error:
                raise Unreadable(reason_of(error)) from None
            for name in set[str]().union(*listed.values()):
                lacking = {drive for drive, names in listed.items() if name not in names}
                is_bucket = len(listed) - len(lacking) >= len(lacking - self.layout.healing)
                found[name] = found.get(name, False) or is_bucket
        return dict(sorted(found.items()))

    def buckets(self) -> list[str]:
        """Return the names of the buckets, in order. Raises Unreadable."""
        return [name for name, is_bucket in self.folders().items() if is_bucket]

    def contents(self, folder: str) -> Iterator[Entry | Stray]:
        """Yield the objects in a folder and its other files, always in the same order."""
        return self.tree.walk(folder)

    def entries(self, folder: str) -> Iterator[Entry]:
        """Yield only the objects that exist, or that may exist."""
        return (one for one in self.contents(folder) if isinstance(one, Entry) and (one.versions or one.obstacle))

    def system_file(self, name: str) -> bytes | None:
        """Return the contents of a file in .minio.sys, None if there is none. Raises Unreadable."""
        return next((data for found, data in self.system_files(name) if not found), None)

    def system_files(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """Yield the relative path and the contents of each file below a folder of .minio.sys. Raises Unreadable."""
        top = f"{SYSTEM}/{folder}"
        for entry in self.entries(top):
            if entry.obstacle:
                raise Unreadable(f"{entry.path}: {entry.obstacle}")
            for version in entry.versions[-1:]:
                if version.size_bytes > SYSTEM_FILE_SIZE_BYTES_MAX:
                    raise Unreadable(f"{entry.path} is larger than {SYSTEM_FILE_SIZE_BYTES_MAX >> 20} MiB")
                try:
                    data = read_whole(version._replace(is_etag_random=True))
                except Unreadable as error:
                    raise Unreadable(f"{entry.path}: {error}") from None
                yield entry.path.removeprefix(top).removeprefix("/"), data

    def has_uploads(self) -> bool:
        """Return whether a multipart upload is incomplete."""
        return any(self.entries(f"{SYSTEM}/multipart"))

    def listed_pools(self) -> list[ListedPool]:
        """Return the pools in the newest pool.bin; none before January 2022. Raises Unreadable."""
        data = self.system_file("pool.bin")
        return pools_in(data[HEADER_SIZE_BYTES:]) if data else []


def _given_pool(pool: Sequence[ErasureSet]) -> GivenPool:
    drives = [drive for one in pool for drive in one if drive is not None]
    alone = Volume(drives)
    try:
        listed = alone.listed_pools()
    except Unreadable:
        listed = []
    is_empty = not any(any(alone.entries(folder)) for folder in (f"{SYSTEM}/config", *alone.buckets()))
    return GivenPool(drives, listed, is_empty)


def bucket_folders(drive: Path) -> set[str]:
    """Return the names of a drive's folders that MinIO takes for buckets. Raises OSError."""
    with os.scandir(drive) as entries:
        return {entry.name for entry in entries if entry.is_dir() and _BUCKET.fullmatch(entry.name)}


def last_write_s(drive: Path) -> float:
    """Return the Unix time of MinIO's last write to a drive, 0 if there is no trace of one."""
    with suppress(OSError):
        return max(_staging_times_ns(drive)) / 1e9
    return 0


def _staging_times_ns(drive: Path) -> list[int]:
    """MinIO stages each write in tmp/, and moves what it deletes to a folder in there."""
    staging = drive / SYSTEM / "tmp"
    return [one.stat().st_mtime_ns for one in (staging, *staging.iterdir())]


def traces_of_use(drive: Path) -> str:
    """Return a text that changes when MinIO starts or writes on a drive; empty without its format.json."""
    times = []
    with suppress(OSError):
        (drive / FORMAT_FILE).stat()
        times.append((drive / SYSTEM).stat().st_mtime_ns)
        times += [(drive / name).stat().st_mtime_ns for name in sorted(bucket_folders(drive))]
        times += _staging_times_ns(drive)
    return f"{len(times)}:{sum(times)}" if times else ""
