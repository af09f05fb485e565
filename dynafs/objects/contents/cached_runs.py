"""Finds runs: consecutive chunks that a thread can send straight from this node's page cache.

A chunk is cold if it is on this node's disk but not in the page cache, as all new data is. A run ends before a cold
chunk, and the next one begins when that chunk has been loaded.
"""

import asyncio
from collections.abc import Callable
from itertools import islice

from dynafs.core.files.layout import Layout
from dynafs.local.ports.rows import CachedRange, ColdRange
from dynafs.objects.contents.download_plan import IdPage

#: Nothing is fetched ahead during a run, so the read behind it starts late. Shorter runs would not make up for that.
RUN_SIZE_BYTES = 16 << 20
#: The same for small chunks: each is looked up on the event loop.
RUN_CHUNKS = 32
#: A disk that takes longer for a chunk is left to the usual reads, which can turn to other owners.
LOAD_S_MAX = 0.1


class CachedRuns:
    """The runs in one byte range of an object."""

    def __init__(self, find: Callable[[bytes, int, int], CachedRange | None], layout: Layout, stop: int) -> None:
        """Create the finder.

        find: `ChunkSource.cached_range`.
        stop: where the range ends in the object.
        """
        self._find = find
        self._layout = layout
        self._stop = stop
        #: no run begins before this offset: the end of the last chunk that no thread can read, or of a failed run
        self._barred_until = 0

    def at(self, start: int, page: IdPage) -> list[CachedRange]:
        """Return the run that begins at an offset of the object: cached ranges, a single cold range, or nothing.

        page: the chunk ids that are known. A run does not go beyond them.
        """
        run: list[CachedRange] = []
        if start < self._barred_until:
            return run
        spans = self._layout.spans(start, min(start + RUN_SIZE_BYTES, self._stop))
        end = start
        for span in islice(spans, RUN_CHUNKS):
            if not page.has(span.number):
                break
            end += span.stop - span.start
            cached = self._find(page.id_of(span.number), span.start, span.stop)
            if cached is None:
                self._barred_until = end
                return []
            if isinstance(cached, ColdRange):
                return run or [cached]
            run.append(cached)
        return run

    def give_up(self, start: int) -> None:
        """Skip the run at this offset, which could not be sent. Bytes that look cached may still need the disk."""
        self._barred_until = start + RUN_SIZE_BYTES


async def load_in_time(cold: ColdRange) -> bool:
    """Load a range; return False if the disk is late."""
    try:
        async with asyncio.timeout(LOAD_S_MAX):
            await cold.load()
    except TimeoutError:
        return False
    return True
