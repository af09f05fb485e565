"""Getting downloaded files onto the disk, so that they survive a power cut.

Contents are synced through the descriptor that wrote them. Nothing else reports every failed write: `syncfs` and a
descriptor that is opened later omit errors that another program saw first, and FUSE does not pass `syncfs` on.
Names are synced afterwards, for all files together.
"""

import asyncio
import ctypes
import errno
import os
import re
from collections.abc import AsyncIterator, Collection
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from functools import cache
from pathlib import Path

from dynafs.client.portable import IS_LINUX, IS_WINDOWS, OPEN_FLAGS

#: Concurrent syncs share one commit of the journal, so they must not queue for the few threads of the event loop.
SYNCS_AT_ONCE = 32
#: So few files are synced one by one, so that they do not wait for all that other programs have written.
SINGLE_SYNCS_MAX = 8
#: Errors of file systems and sandboxes that cannot sync. Downloads must still work there.
_UNSUPPORTED = (errno.EINVAL, errno.ENOSYS, errno.ENOTSUP, errno.EPERM)
#: Errors of a path that another program has moved, or that may be written but not read.
_OUT_OF_REACH = (FileNotFoundError, NotADirectoryError, PermissionError)
_RELAYED_MOUNT = re.compile(rb"^\d+ \d+ (\d+):(\d+) .* - (?:fuse|virtiofs|9p)", re.MULTILINE)


async def sync_file(descriptor: int, name: str) -> None:
    """Wait until an open file is on the disk. Raises OSError with `name` as its file name."""
    await asyncio.wrap_future(_threads(os.getpid()).submit(_fsync, descriptor, name))


def _fsync(descriptor: int, name: str) -> None:
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise OSError(error.errno, error.strerror, name) from error


@cache
def _threads(_process_id: int) -> ThreadPoolExecutor:
    """Return the threads of a process. One that was forked does not have those of its parent."""
    return ThreadPoolExecutor(SYNCS_AT_ONCE)


def sync_and_evict(path: str) -> None:
    """Sync a file and drop it from the page cache, so that a read shows what the disk has. Raises OSError.

    After a failed write, Linux keeps the lost bytes in the cache, and reports the error only once.
    """
    if IS_WINDOWS:  # which syncs only files that are open for writing
        return
    descriptor = os.open(path, os.O_RDONLY | OPEN_FLAGS)
    try:
        _fsync(descriptor, path)
        if hasattr(os, "posix_fadvise"):
            with suppress(OSError):  # a sandbox may forbid it
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
    finally:
        os.close(descriptor)


@asynccontextmanager
async def syncing_names() -> AsyncIterator[list[Path]]:
    """Yield a list for new files and folders, and sync their names when the block has succeeded. Raises OSError."""
    paths: list[Path] = []
    yield paths
    await asyncio.to_thread(sync_names, paths)


def sync_names(paths: Collection[Path]) -> None:
    """Wait until new files and folders have their names on the disk. Windows has no call for that.

    paths: absolute, and without symbolic links among their folders.

    Raises OSError.
    """
    if IS_WINDOWS:
        return
    folders = {path.parent for path in paths}
    # A folder's own sync may leave out the modes of its files, and on FAT the size of one that was renamed.
    if len(paths) <= SINGLE_SYNCS_MAX or not _try_file_systems(folders):
        for path in paths:
            _sync_path(path)
    for folder in _with_parents(folders):
        _sync_path(folder)


def _try_file_systems(folders: Collection[Path]) -> bool:
    """Sync the file systems of some folders. Return False if their files have to be synced one by one."""
    try:
        by_device = {folder.stat().st_dev: folder for folder in folders}
        if not _relayed_devices().isdisjoint(by_device):
            return False
        for folder in by_device.values():
            sync_file_system(folder)
    except OSError:
        return False  # the error may be an old one, of any file
    return True


def _relayed_devices() -> set[int]:
    """Return the file systems that another program serves. It gets no `syncfs`, and may ignore a folder's sync too."""
    if not IS_LINUX:
        return set()
    mounts = Path("/proc/self/mountinfo").read_bytes()
    return {os.makedev(int(major), int(minor)) for major, minor in _RELAYED_MOUNT.findall(mounts)}


def _with_parents(folders: Collection[Path]) -> set[Path]:
    """Return folders and all above them on their file systems: this run or an interrupted one may have created any."""
    found = set[Path]()
    for folder in folders:
        place = folder
        with suppress(*_OUT_OF_REACH):
            while place not in found:
                found.add(place)
                if place.parent.stat().st_dev == place.stat().st_dev:
                    place = place.parent
    return found


def _sync_path(path: Path) -> None:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | OPEN_FLAGS)
    except _OUT_OF_REACH:
        return
    try:
        _fsync(descriptor, str(path))
    finally:
        os.close(descriptor)


def sync_file_system(folder: Path) -> None:
    """Write out what the kernel has cached of a folder's file system. Raises OSError."""
    if not IS_LINUX or not _try_syncfs(folder):
        os.sync()


def _try_syncfs(folder: Path) -> bool:
    """Return False if the C library, the kernel or a sandbox does not offer the call. Raises OSError."""
    syncfs = getattr(ctypes.CDLL(None, use_errno=True), "syncfs", None)
    if syncfs is None:
        return False
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        has_failed = syncfs(descriptor) != 0
        number = ctypes.get_errno()
    finally:
        os.close(descriptor)
    if has_failed and number not in _UNSUPPORTED:
        raise OSError(number, os.strerror(number), str(folder))
    return not has_failed
