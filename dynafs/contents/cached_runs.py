"""Runs of chunks that a download finds in this node's page cache, and can leave to a thread.

New data is cold. So a run may end early at a chunk on this node's disk, and the next one begins when that is loaded.
"""

import asyncio
from collections.abc import Callable, Sequence
from itertools import islice

from dynafs.files.layout import Layout
from dynafs.ports.rows import CachedRange, ColdRange

#: Nothing is fetched ahead during a run, so the read behind it starts late. Shorter runs would not make up for that.
RUN_SIZE_BYTES = 16 << 20
#: The same for small chunks: each is looked up on the event loop.
RUN_CHUNKS = 32
#: A disk that takes longer for a chunk is left to the usual reads, which can turn to other owners.
LOAD_S_MAX = 0.1


class CachedRuns:
    """Of one range of a file, which ends at `stop`."""

    def __init__(self, find: Callable[[bytes, int, int], CachedRange | None], layout: Layout, stop: int) -> None:
        """find: takes a chunk's id, and a start and a stop in it."""
        self._find = find
        self._layout = layout
        self._stop = stop
        #: no run begins before it: the end of the last chunk that no thread can read, or of a run that failed
        self._barred_until = 0

    def at(self, start: int, ids: Sequence[bytes], ids_first: int) -> list[CachedRange]:
        """Return the run that begins at a byte of the file, if any: cached ranges, or one that has to be loaded first.
        ids: those that are known, from the chunk `ids_first` on."""
        run: list[CachedRange] = []
        if start < self._barred_until:
            return run
        for span in islice(self._layout.spans(start, min(start + RUN_SIZE_BYTES, self._stop)), RUN_CHUNKS):
            if not 0 <= span.number - ids_first < len(ids):
                break
            start += span.stop - span.start
            if (cached := self._find(ids[span.number - ids_first], span.start, span.stop)) is None:
                self._barred_until = start
                return []
            if isinstance(cached, ColdRange):
                return run or [cached]
            run.append(cached)
        return run

    def give_up(self, start: int) -> None:
        """Do without the run that begins here: looking cached is no promise that a read need not wait."""
        self._barred_until = start + RUN_SIZE_BYTES


async def load_in_time(cold: ColdRange) -> bool:
    """Load a range; return False if the disk is late."""
    try:
        async with asyncio.timeout(LOAD_S_MAX):
            await cold.load()
    except TimeoutError:
        return False
    return True
