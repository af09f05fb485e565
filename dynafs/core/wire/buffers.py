"""Buffers without needless passes over their bytes."""

import ctypes
from collections.abc import Iterable

#: Clearing a smaller buffer costs less than a call through ctypes.
UNCLEARED_SIZE_BYTES_MIN = 256 << 10

_new_bytearray = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p, ctypes.c_ssize_t)(
    ("PyByteArray_FromStringAndSize", ctypes.pythonapi)
)


def uncleared_buffer(size_bytes: int) -> bytearray:
    """Return a buffer without the pass that zeroes it. It holds old memory, so only overwritten bytes may be used."""
    return bytearray(size_bytes) if size_bytes < UNCLEARED_SIZE_BYTES_MIN else _new_bytearray(None, size_bytes)


def copy_into(room: memoryview, pieces: Iterable[bytes | bytearray | memoryview]) -> int:
    """Copy pieces to the start of `room`, large writable ones without the GIL; return their size. Raises ValueError if
    they do not fit."""
    filled = 0
    for piece in pieces:
        source = memoryview(piece)
        size_bytes = len(source)
        target = room[filled : filled + size_bytes]
        if len(target) == size_bytes and size_bytes >= UNCLEARED_SIZE_BYTES_MIN and not source.readonly:
            ctypes.memmove(_address_of(target), _address_of(source), size_bytes)
        else:
            target[:] = source
        filled += size_bytes
    return filled


def _address_of(view: memoryview) -> int:
    # ctypes only gives the address of a writable buffer.
    return ctypes.addressof(ctypes.c_char.from_buffer(view))


def own_buffer(view: memoryview) -> bytearray:
    """Return the bytes of a view in a buffer that holds no others; a copy only if the view is of a part."""
    whole = view.obj
    return whole if isinstance(whole, bytearray) and len(whole) == len(view) else bytearray(view)
