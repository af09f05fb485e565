"""Asks what the page cache has, and tells it when to read and write. All of it is advice, and may do nothing."""

import ctypes
import errno
import mmap
import os
from pathlib import Path

from dynafs.storage.failed_calls import note_failure

#: Linux cuts the advice to read ahead down to the device's window, which has at least this size by default.
ADVISED_SIZE_BYTES = 128 << 10
SYNC_FILE_RANGE_WRITE = 2
_MAP_FAILED = ctypes.c_void_p(-1).value

_libc = ctypes.CDLL(None, use_errno=True)
#: Keeps the interpreter lock, for calls that never wait.
_quick = ctypes.PyDLL(None, use_errno=True)
_quick.mmap.restype = ctypes.c_void_p
_quick.mmap.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64
_quick.mincore.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_void_p
_quick.munmap.argtypes = ctypes.c_void_p, ctypes.c_size_t


def open_without_atime(path: str | Path, flags: int) -> int:
    """Open a file so that reads leave its access time alone: an update can wait for the file system's journal, even
    in a call that otherwise never waits. Only the file's owner may ask for that. Raises OSError."""
    try:
        return os.open(path, flags | os.O_NOATIME, 0o600)
    except PermissionError as error:
        if error.errno != errno.EPERM:
            raise
    return os.open(path, flags, 0o600)


def has_page(fd: int, offset: int, size_bytes: int = 1) -> bool:
    """Return whether a byte or a range of a file is cached. A read with RWF_NOWAIT would tell too, but sends the disk
    there."""
    mapped_bytes = offset % mmap.PAGESIZE + size_bytes
    address = _quick.mmap(None, mapped_bytes, mmap.PROT_READ, mmap.MAP_SHARED, fd, offset & -mmap.PAGESIZE)
    if address == _MAP_FAILED:
        note_failure("mmap")
        return False
    pages = bytearray(-(-mapped_bytes // mmap.PAGESIZE))
    if _quick.mincore(address, mapped_bytes, ctypes.byref(ctypes.c_char.from_buffer(pages))):
        note_failure("mincore")
    _quick.munmap(address, mapped_bytes)
    return 0 not in pages


def start_reading(fd: int, offset: int, size_bytes: int) -> None:
    """Queue a range at the device in one piece, so that other reads do not come between its parts. Raises OSError."""
    if hasattr(os, "posix_fadvise"):
        for skipped in range(0, size_bytes, ADVISED_SIZE_BYTES):
            step = min(ADVISED_SIZE_BYTES, size_bytes - skipped)
            os.posix_fadvise(fd, offset + skipped, step, os.POSIX_FADV_WILLNEED)


def read_through(fd: int, offset: int, size_bytes: int) -> None:
    """Load a range as a read would, but copy it nowhere. Blocks, and raises OSError."""
    sink = os.open(os.devnull, os.O_WRONLY)
    try:
        os.sendfile(sink, fd, offset, size_bytes)
    finally:
        os.close(sink)


def start_writeback(fd: int) -> None:
    """Queue the dirty pages of a file at the device. It does not wait, so errors are left for the sync to report."""
    if not hasattr(_libc, "sync_file_range"):
        return
    if _libc.sync_file_range(fd, ctypes.c_int64(0), ctypes.c_int64(0), SYNC_FILE_RANGE_WRITE):
        note_failure("sync_file_range")


def is_wholly_cached(fd: int) -> bool:
    """Return whether all of a file is cached. Raises OSError, and ValueError for an empty file."""
    # ctypes only gives the address of a writable buffer.
    with mmap.mmap(fd, 0, access=mmap.ACCESS_COPY) as mapped:
        pages = ctypes.create_string_buffer(-(-len(mapped) // mmap.PAGESIZE))
        address = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(mapped)))
        if _libc.mincore(address, ctypes.c_size_t(len(mapped)), pages):
            note_failure("mincore")
            return False
        return 0 not in pages.raw
