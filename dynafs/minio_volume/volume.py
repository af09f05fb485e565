"""A whole volume: its buckets, its objects, and MinIO's own files."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from dynafs.minio_volume.agreement import majority_of
from dynafs.minio_volume.contents import read_whole
from dynafs.minio_volume.drives import FORMAT_FILE, FS, ErasureSet, layout_of
from dynafs.minio_volume.fs_tree import FsTree
from dynafs.minio_volume.model import SYSTEM, Entry, Unreadable, reason_of
from dynafs.minio_volume.xl_tree import XlTree

SYSTEM_FILE_SIZE_BYTES_MAX = 16 << 20
#: The binary files in .minio.sys begin with their format and its version.
HEADER_SIZE_BYTES = 4
_BUCKET = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{1,61}[A-Za-z0-9]")


class _Decommission(msgspec.Struct):
    is_complete: bool = msgspec.field(name="cmp", default=False)


class _Pool(msgspec.Struct):
    decommission: _Decommission | None = msgspec.field(name="dec", default=None)


class _Pools(msgspec.Struct):
    pools: list[_Pool] | None = msgspec.field(name="pls")


class Volume:
    """The drives of one MinIO server, in any order."""

    def __init__(self, drives: Sequence[Path]) -> None:
        """Raise Unreadable if no drive is usable, or if they do not belong together."""
        try:
            self.layout = layout_of(drives)
        except OSError as error:
            raise Unreadable(reason_of(error)) from None
        sets = self.layout.sets
        self._tree = FsTree(sets[0][0] or Path()) if self.layout.name == FS else XlTree(sets)

    def gaps(self) -> Iterator[str]:
        """Yield why whole objects or settings could be missing without a trace."""
        for drives in self.layout.sets:
            if (missing := drives.count(None)) >= majority_of(len(drives)):
                yield f"{missing} of the {len(drives)} drives of an erasure set are missing"
        used = [reason for drive, reason in self.layout.unusable.items() if os.path.lexists(drive / SYSTEM)]
        if len(used) > sum(drives.count(None) for drives in self.layout.sets):
            yield f"no erasure set lacks a drive, but {used[0]}"
        try:
            data = self.system_file("pool.bin")
            pools = msgspec.msgpack.decode(data[HEADER_SIZE_BYTES:], type=_Pools).pools if data else None
        except (Unreadable, msgspec.DecodeError, UnicodeError, RecursionError) as error:
            yield f"the list of pools cannot be read: {error}"
            return
        count = sum(not (one.decommission and one.decommission.is_complete) for one in pools or ())
        if count > self.layout.pool_count:
            yield f"the server has {count} pools, but the drives are those of {self.layout.pool_count}"

    def buckets(self) -> list[str]:
        """Return the names of the buckets, in order. Raises Unreadable."""
        return sorted({name for drives in self.layout.sets for name in _buckets_of(drives)})

    def entries(self, bucket: str) -> Iterator[Entry]:
        """Yield the objects of a bucket, always in the same order."""
        return self._tree.walk(bucket)

    def system_file(self, name: str) -> bytes | None:
        """Return the contents of a file in .minio.sys, None if there is none. Raises Unreadable."""
        return next((data for found, data in self.system_files(name) if not found), None)

    def system_files(self, folder: str) -> Iterator[tuple[str, bytes]]:
        """Yield the relative path and the contents of each file below a folder of .minio.sys. Raises Unreadable."""
        top = f"{SYSTEM}/{folder}"
        for entry in self._tree.walk(top):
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
        return any(self._tree.walk(f"{SYSTEM}/multipart"))


def _buckets_of(drives: ErasureSet) -> list[str]:
    """A stale drive still has the folders of deleted buckets."""
    try:
        listed = [bucket_folders(drive) for drive in drives if drive is not None]
    except OSError as error:
        raise Unreadable(reason_of(error)) from None
    return [name for name in set[str]().union(*listed) if 2 * sum(name in one for one in listed) >= len(listed)]


def bucket_folders(drive: Path) -> set[str]:
    """Return the names of a drive's folders that MinIO takes for buckets. Raises OSError."""
    with os.scandir(drive) as entries:
        return {entry.name for entry in entries if entry.is_dir() and _BUCKET.fullmatch(entry.name)}


def traces_of_use(drive: Path) -> str:
    """Return a text that changes when MinIO starts or writes on a drive, without a walk; empty without its format.

    It stages each write in tmp/, and moves what it deletes to a folder in there.
    """
    times = []
    with suppress(OSError):
        (drive / FORMAT_FILE).stat()
        times.append((drive / SYSTEM).stat().st_mtime_ns)
        times += [(drive / name).stat().st_mtime_ns for name in sorted(bucket_folders(drive))]
        staging = drive / SYSTEM / "tmp"
        times += [one.stat().st_mtime_ns for one in (staging, *sorted(staging.iterdir()))]
    return f"{len(times)}:{sum(times)}" if times else ""
