"""Local files and streams that downloads write.

Problem: a download that breaks off must not destroy a local file.

Rule: a regular file is written under a random name in the same directory, readable by its owner only (O_EXCL: no
existing file or link is opened). When it is complete, it replaces the destination and takes over its mode. A symbolic
link is followed, not replaced. Devices, FIFOs and standard output are written to directly.

A rename can reach the disk before the contents do, and a power cut then leaves an empty file. A write can also
fail after it has returned. So a draft is synced before it gets its name.
"""

import asyncio
import errno
import os
import re
import selectors
import stat
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from secrets import token_hex

from dynafs.client.durability import sync_file, sync_names
from dynafs.client.portable import IS_WINDOWS, OPEN_FLAGS, is_file_name
from dynafs.config.path_checks import is_dir, is_file, is_symlink

MODE_DRAFT = 0o600
MODE_NEW = 0o666
#: Pause between two attempts to open a FIFO that has no reader.
POLL_S = 0.05
#: Names of this process's open streams. A stream may be redirected to a regular file, which must not be replaced.
_OWN_STREAM = re.compile(r"/dev/(?:stdout|stderr|fd/([0-9]+))|/proc/self/fd/([0-9]+)")


class Destination:
    """An open local file or stream."""

    def __init__(self, descriptor: int, name: str) -> None:
        """Wrap an open descriptor, which error messages refer to as `name`."""
        self._descriptor = descriptor
        self._name = name

    def write(self, piece: bytes) -> None:
        """Write a piece. Raises OSError with the name in it, and BrokenPipeError when the reader closed the pipe."""
        view = memoryview(piece)
        while view:
            try:
                view = view[os.write(self._descriptor, view) :]
            except BlockingIOError:
                with selectors.DefaultSelector() as waiting:
                    waiting.register(self._descriptor, selectors.EVENT_WRITE)
                    waiting.select()
            except BrokenPipeError:
                raise
            except OSError as error:
                raise OSError(error.errno, error.strerror, self._name) from error

    async def sync(self) -> None:
        """Wait until a regular file is on the disk. Raises OSError."""
        await sync_file(self._descriptor, self._name)


def local_path(destination: str | None, path: str) -> Path:
    """Return the local path for a download: `destination`, or a file in it if it is a directory.

    destination: the path that the user gave, or None for the working directory.
    path: the file's path in its bucket.

    Raises OSError if the last part of `path` is needed but cannot name a local file.
    """
    if destination == "":
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), "''")
    if destination is not None and not is_dir(Path(destination)):
        if destination.endswith(("/", os.sep)):
            raise NotADirectoryError(errno.ENOTDIR, "no such directory", destination)
        return Path(destination)
    name = path.rpartition("/")[2]
    if not is_file_name(name):
        raise OSError(errno.EINVAL, "this cannot be the name of a local file; name one as FILE", path)
    return Path(destination or ".") / name


@asynccontextmanager
async def open_destination(path: Path | None, *, unsynced: list[Path] | None = None) -> AsyncIterator[Destination]:
    """Open a path for writing, or standard output if the path is None.

    A regular file appears at the path only when the block ends without an exception. It is then on the disk.

    unsynced: if given, a regular file's path is added to it, and the caller has to pass it to `sync_names`.

    Raises OSError.
    """
    descriptor = os.dup(1) if path is None else await _open_stream(path)
    if descriptor is None:
        assert path is not None
        async with synced_draft(path) as destination:
            yield destination
        if unsynced is None:
            await asyncio.to_thread(sync_names, [_link_target(path)])
        else:
            unsynced.append(_link_target(path))
        return
    try:
        yield Destination(descriptor, "standard output" if path is None else str(path))
    finally:
        os.close(descriptor)


async def _open_stream(path: Path) -> int | None:
    """Return a descriptor of a device, FIFO or open stream; None for a regular file or a free path. Raises OSError."""
    if own := _OWN_STREAM.fullmatch(str(path)):
        try:
            return os.dup(int(own[1] or own[2] or {"/dev/stdout": 1, "/dev/stderr": 2}[own[0]]))
        except (OSError, OverflowError) as error:
            raise OSError(errno.EBADF, os.strerror(errno.EBADF), str(path)) from error
    if (found := _stat(path)) is None or stat.S_ISREG(found.st_mode):
        return None
    if IS_WINDOWS:
        return os.open(path, os.O_WRONLY | OPEN_FLAGS)
    while True:
        try:
            descriptor = os.open(path, os.O_WRONLY | os.O_NONBLOCK | OPEN_FLAGS)
        except OSError as error:
            # ENXIO: the FIFO has no reader yet.
            if error.errno != errno.ENXIO or not stat.S_ISFIFO(found.st_mode):
                raise
            await asyncio.sleep(POLL_S)
        else:
            os.set_blocking(descriptor, True)
            return descriptor


@asynccontextmanager
async def synced_draft(
    path: Path, *, follows_link: bool = True, check: Callable[[], None] = lambda: None
) -> AsyncIterator[Destination]:
    """Write a file as `draft` does, but sync its contents before it appears. The caller has to sync its name.

    check: called just before the rename. It raises if the file at `path` has to stay.
    """
    with draft(path, follows_link=follows_link) as destination:
        yield destination
        await destination.sync()
        check()


@contextmanager
def draft(path: Path, *, follows_link: bool = True) -> Iterator[Destination]:
    """Write a regular file. It appears at `path` when the block ends without an exception, and is removed otherwise.

    follows_link: if False, a symbolic link at `path` is itself replaced, instead of its target.

    Raises OSError.
    """
    place = _link_target(path) if follows_link else path.absolute()
    found = place.stat() if is_file(place) else None
    if found is not None and not is_symlink(place) and not os.access(place, os.W_OK, effective_ids=not IS_WINDOWS):
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
    directory = _open_directory(place.parent)
    final = place if directory is None else Path(place.name)
    name = final.with_name(draft_name())
    try:
        descriptor = _create(name, directory, place)
        try:
            yield Destination(descriptor, str(path))
            _take_mode(descriptor, found)
        finally:
            os.close(descriptor)
        _replace(name, final, directory, place)
    except BaseException:
        with suppress(FileNotFoundError):
            os.unlink(name, dir_fd=directory)
        raise
    finally:
        if directory is not None:
            os.close(directory)


def draft_name() -> str:
    """Return a new name for an unfinished download."""
    return f".{token_hex(8)}.part"


def _open_directory(path: Path) -> int | None:
    """Return a descriptor that keeps a draft in its directory when that is renamed; None to use paths instead."""
    if IS_WINDOWS:  # which renames no directory with an open file in it
        return None
    if hasattr(os, "O_PATH"):
        return os.open(path, os.O_PATH | os.O_DIRECTORY)
    try:
        return os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    except PermissionError:  # it may still be writable
        return None


def _stat(path: Path, *, follows_link: bool = True) -> os.stat_result | None:
    try:
        return path.stat(follow_symlinks=follows_link)
    except FileNotFoundError:
        return None


def _link_target(path: Path) -> Path:
    """Return where a path leads, also through a dangling symbolic link."""
    is_taken = _stat(path) is not None or is_symlink(path)
    return path.resolve() if is_taken else path.parent.resolve() / path.name


def _create(name: Path, directory: int | None, place: Path) -> int:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | OPEN_FLAGS
    try:
        return os.open(name, flags, MODE_DRAFT, dir_fd=directory)
    except OSError as error:
        raise OSError(
            error.errno, f"cannot create a file in it: {(error.strerror or str(error)).lower()}", str(place.parent)
        ) from error


def _take_mode(descriptor: int, found: os.stat_result | None) -> None:
    """Copy the mode and, if permitted, the owner of the replaced file. A new file gets its mode from the umask."""
    if IS_WINDOWS:  # where a file inherits its permissions from the directory
        return
    if found is None:
        mask = os.umask(0)
        os.umask(mask)
        os.fchmod(descriptor, MODE_NEW & ~mask)
        return
    own = os.fstat(descriptor)
    if (own.st_uid, own.st_gid) != (found.st_uid, found.st_gid):
        with suppress(PermissionError):
            os.fchown(descriptor, found.st_uid, found.st_gid)
    os.fchmod(descriptor, stat.S_IMODE(found.st_mode) & 0o777)


def _replace(name: Path, final: Path, directory: int | None, place: Path) -> None:
    """Rename the draft to its final path, unless something other than a regular file or link is there by now."""
    found = _stat(place, follows_link=False)
    if found is not None and not (stat.S_ISREG(found.st_mode) or stat.S_ISLNK(found.st_mode)):
        raise OSError(errno.EEXIST, "it is no longer a regular file", str(place))
    try:
        os.replace(name, final, src_dir_fd=directory, dst_dir_fd=directory)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(place)) from error
