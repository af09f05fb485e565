"""Whether a chunk is in the page cache."""

import ctypes
import mmap
from pathlib import Path

from dynafs.local.storage.disk import ChunkPlace


def is_cached(directory: Path, place: ChunkPlace) -> bool:
    """Return whether a place is completely in the page cache. A read with RWF_NOWAIT would not tell: it starts a
    read-ahead, and succeeds if the device is quicker than this thread."""
    with (
        (directory / f"{place.segment:08}.segment").open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY) as mapped,
    ):
        pages = ctypes.create_string_buffer(-(-len(mapped) // mmap.PAGESIZE))
        address = ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(mapped)))
        assert ctypes.CDLL(None).mincore(address, ctypes.c_size_t(len(mapped)), pages) == 0
    first, last = place.offset // mmap.PAGESIZE, (place.offset + place.size_bytes - 1) // mmap.PAGESIZE
    return all(page & 1 for page in pages.raw[first : last + 1])
