"""Decides how far ahead of a download the disks load its chunks.

To announce a chunk is to ask the nodes that store it to load it into their page caches; see `coordinator.prefetch`.
Several chunks are announced together, in a step, so that a hard disk can read them in one pass.
"""

import asyncio
from collections import Counter
from collections.abc import Iterator
from typing import Any

from dynafs.cluster.coordinator.prefetch import Prefetcher, Reading
from dynafs.core.files.layout import Span
from dynafs.objects.contents.download_plan import IdPage

#: Chunks are announced in steps of this size, whenever fewer bytes are ahead. That is work for four disks.
STEP_BYTES = 16 << 20
#: The same for small chunks.
STEP_CHUNKS = 32
#: The step for a slow client. There may be hundreds, and their chunks wait long in the page cache.
PACED_STEP_BYTES = 4 << 20


class Lookahead:
    """The chunks of one download that were announced, and those that follow."""

    def __init__(self, prefetcher: Prefetcher, spans: Iterator[Span], reading: Reading) -> None:
        """Create the lookahead without announcing anything.

        spans: the byte range that the download needs of each chunk.
        """
        self._prefetcher = prefetcher
        self._spans = spans
        self._reading = reading
        self._step_bytes = PACED_STEP_BYTES if reading is Reading.PACED else STEP_BYTES
        self._next = next(spans, None)
        #: the number of the chunk at which the next step is announced
        self._due = 0
        #: {node: bytes of this download that it was asked to load}
        self._shares = Counter[str]()
        self._calls: list[asyncio.Future[Any]] = []
        self._announced: list[tuple[bytes, Span]] = []

    def advance(self, number: int, page: IdPage) -> None:
        """Announce the next step if the download has passed the first chunk of the previous one.

        number: the chunk that is being read.
        page: the chunk ids that are known. A step does not go beyond them.
        """
        if number < self._due:
            return
        step = self._take_step(number, page)
        if not step:
            return
        _, first_span = step[0]
        self._due = first_span.number + 1
        self._forget([(chunk_id, span) for chunk_id, span in self._announced if span.number < number])
        self._announced += step
        self._calls = [call for call in self._calls if not call.done()]
        self._calls += self._prefetcher.begin(step, self._shares, self._reading)

    def _take_step(self, number: int, page: IdPage) -> list[tuple[bytes, Span]]:
        """Return the ids and spans of the next step, without the chunks before chunk `number`."""
        step: list[tuple[bytes, Span]] = []
        size_bytes = 0
        while self._next is not None and self._next.number < page.stop:
            is_full = size_bytes >= self._step_bytes or len(step) >= STEP_CHUNKS
            if is_full and len(step) > 1:
                break
            span = self._next
            if span.number >= max(number, page.first):
                step.append((page.id_of(span.number), span))
                size_bytes += span.stop - span.start
            self._next = next(self._spans, None)
        return step

    def _forget(self, oldest: list[tuple[bytes, Span]]) -> None:
        """Forget the oldest announced chunks, and which peers were chosen to serve them."""
        for chunk_id, _ in oldest:
            self._prefetcher.chosen.pop(chunk_id, None)
        del self._announced[: len(oldest)]

    def close(self) -> None:
        """Cancel the loads that have not begun."""
        self._forget(self._announced)
        for call in self._calls:
            call.cancel()
