"""Asks the kernel whether a whole file is in the page cache."""

import ctypes
import mmap

_mincore = ctypes.CDLL(None).mincore
_mincore.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_char_p


def is_wholly_cached(fd: int) -> bool:
    """Reads nothing. Raises OSError, and ValueError for an empty file."""
    # ctypes only gives the address of a writable buffer.
    with mmap.mmap(fd, 0, access=mmap.ACCESS_COPY) as mapped:
        pages = bytearray(-(-len(mapped) // mmap.PAGESIZE))
        address = ctypes.addressof(ctypes.c_char.from_buffer(mapped))
        return not _mincore(address, len(mapped), ctypes.byref(ctypes.c_char.from_buffer(pages))) and 0 not in pages
