"""Buffers without needless passes over their bytes."""

import ctypes

#: Clearing a smaller buffer costs less than a call through ctypes.
UNCLEARED_SIZE_BYTES_MIN = 256 << 10

_new_bytearray = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p, ctypes.c_ssize_t)(
    ("PyByteArray_FromStringAndSize", ctypes.pythonapi)
)


def uncleared_buffer(size_bytes: int) -> bytearray:
    """Return a buffer without the pass that zeroes it. It holds old memory, so only overwritten bytes may be used."""
    return bytearray(size_bytes) if size_bytes < UNCLEARED_SIZE_BYTES_MIN else _new_bytearray(None, size_bytes)


def own_buffer(view: memoryview) -> bytearray:
    """Return the bytes of a view in a buffer that holds no others; a copy only if the view is of a part."""
    whole = view.obj
    return whole if isinstance(whole, bytearray) and len(whole) == len(view) else bytearray(view)
