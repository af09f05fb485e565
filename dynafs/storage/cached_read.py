"""Reads that return what the page cache has, and never wait for the disk."""

import ctypes
import os
from collections.abc import Callable

from dynafs.storage.page_cache import has_page

#: Linux's flag for preadv2(2).
RWF_NOWAIT = 8
#: File systems that refuse it, but read cached pages without waiting. FUSE and NFS may ask their server first.
KINDS_WITHOUT_NOWAIT = ("overlay", "tmpfs")
#: struct iovec: an address and a length
_Vector = ctypes.c_size_t * 2


def _find_preadv2() -> Callable[..., int] | None:
    try:
        found = ctypes.CDLL(None).preadv64v2
    except (OSError, AttributeError):
        return None
    found.argtypes = ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.c_int64, ctypes.c_int
    found.restype = ctypes.c_ssize_t
    return found


_preadv2 = _find_preadv2()


def read_cached(fd: int, room: memoryview, offset: int) -> int:
    """Fill `room` from an offset and return the number of bytes. Raises OSError if they are not cached."""
    try:
        return os.preadv(fd, [room], offset, RWF_NOWAIT)
    except NotImplementedError:
        # Portable builds of Python, such as conda-forge's, lack preadv2 even where the C library has it.
        vector = _Vector(ctypes.addressof(ctypes.c_char.from_buffer(room)), len(room))
        if _preadv2 is None or (size_bytes := _preadv2(fd, vector, 1, offset, RWF_NOWAIT)) < 0:
            raise BlockingIOError from None
        return size_bytes


def read_resident(fd: int, room: memoryview, offset: int) -> int:
    """Like `read_cached`, for `KINDS_WITHOUT_NOWAIT`. It waits only for a page that is evicted at this very moment."""
    if room and not has_page(fd, offset, len(room)):
        raise BlockingIOError
    return os.preadv(fd, [room], offset)
