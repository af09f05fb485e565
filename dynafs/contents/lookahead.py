"""How far ahead of a download the disks load its chunks; see `coordinator.prefetch`."""

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from dynafs.coordinator.prefetch import Prefetcher
from dynafs.files.layout import Span

#: Chunks are announced in steps of this size, whenever fewer bytes are ahead. That is work for four disks.
STEP_BYTES = 16 << 20
#: The same for small chunks.
STEP_CHUNKS = 32


class Lookahead:
    """The chunks of one download that were announced, and those that follow."""

    def __init__(self, prefetcher: Prefetcher, spans: Iterator[Span], *, is_whole: bool) -> None:
        """spans: one for each chunk. is_whole: the download asks for whole chunks."""
        self._prefetcher = prefetcher
        self._spans = spans
        self._is_whole = is_whole
        self._next = next(spans, None)
        #: the number of the chunk at which the next step is announced
        self._due = 0
        self._shares = Counter[str]()
        self._calls: list[asyncio.Future[Any]] = []
        self._announced: list[tuple[bytes, Span]] = []

    def advance(self, number: int, ids: Sequence[bytes], ids_first: int) -> None:
        """Announce more chunks if that is due. number: of the chunk that is being read. ids: those that are known, from
        the chunk `ids_first` on."""
        if number < self._due or not (step := self._take_step(number, ids, ids_first)):
            return
        self._due = step[0][1].number + 1
        self._forget([one for one in self._announced if one[1].number < number])
        self._announced += step
        self._calls = [call for call in self._calls if not call.done()]
        self._calls += self._prefetcher.begin(step, self._shares, is_whole=self._is_whole)

    def _take_step(self, number: int, ids: Sequence[bytes], ids_first: int) -> list[tuple[bytes, Span]]:
        step: list[tuple[bytes, Span]] = []
        size_bytes = 0
        while (span := self._next) is not None and span.number < ids_first + len(ids):
            if len(step) > 1 and (size_bytes >= STEP_BYTES or len(step) >= STEP_CHUNKS):
                break
            if span.number >= max(number, ids_first):
                step.append((ids[span.number - ids_first], span))
                size_bytes += span.stop - span.start
            self._next = next(self._spans, None)
        return step

    def _forget(self, oldest: list[tuple[bytes, Span]]) -> None:
        for chunk_id, _ in oldest:
            self._prefetcher.chosen.pop(chunk_id, None)
        del self._announced[: len(oldest)]

    def close(self) -> None:
        """Spare the disks what they have not loaded yet."""
        self._forget(self._announced)
        for call in self._calls:
            call.cancel()
