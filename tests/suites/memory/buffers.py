"""Finding the buffers that outlive a request while the cycle collector is off."""

import gc
from contextlib import asynccontextmanager

from tests.support.waiting import until_equal

#: Open connections and caches keep smaller buffers on purpose.
LARGE_BYTES = 600 << 10
#: In a reference cycle, even the body of an inline object counts.
SMALL_BYTES = 32 << 10


@asynccontextmanager
async def no_buffer_survives(own):
    """Require that reference counting alone frees the buffers of the block. own: a buffer of the test."""
    gc.collect()
    gc.disable()
    try:
        yield
        # Without a collection, the youngest generation has all that the block has made.
        await until_equal([], lambda: _buffers(gc.get_objects(0), LARGE_BYTES, own))
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect()
        assert _buffers(gc.garbage, SMALL_BYTES, own) == []
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()


def _buffers(holders, size_bytes_min, own):
    """Return size and holder of each buffer that these objects refer to."""
    return [
        (len(one), getattr(holder, "f_code", type(holder)))
        for holder in holders
        for one in _untracked_parts(holder)
        if type(one) in (bytes, bytearray) and len(one) >= size_bytes_min and one is not own
    ]


def _untracked_parts(holder):
    for one in gc.get_referents(holder):
        if not gc.is_tracked(one):
            yield one
            yield from _untracked_parts(one)
