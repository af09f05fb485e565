"""The plan of a download: which reads make up its byte ranges, and the ids of the chunks that they need.

A span is a byte range within one chunk. A read covers a whole chunk, or one slice (at most 1 MiB) of a large chunk.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from dynafs.core.files.layout import Layout, Span


class Read(NamedTuple):
    """One read from a chunk.

    parts: the spans to send, each with the index of the requested range that it belongs to.
    span: the smallest span that contains them all.
    """

    parts: list[tuple[int, Span]]
    span: Span


class ReadPlan:
    """The reads that a download has not started yet, in order. Consecutive ranges in one slice share a read.

    next: the first of these reads, or None at the end.
    position: where that read begins in the object. It is meaningful only for a single range.
    """

    def __init__(self, layout: Layout | None, ranges: Sequence[tuple[int, int]], *, keeps_whole: bool) -> None:
        """Plan the reads of some ranges.

        layout: None for an object without chunks, which needs no reads.
        keeps_whole: do not slice the chunks that a range covers completely.
        """
        self._layout = layout
        self._keeps_whole = keeps_whole
        self._remaining: Iterator[list[tuple[int, Span]]] = iter(())
        self.next: Read | None = None
        self.position = 0
        self._plan(ranges)

    def advance(self) -> None:
        """Move past the next read."""
        assert self.next is not None
        self.position += self.next.span.stop - self.next.span.start
        self.next = self._take_read()

    def skip(self, size_bytes: int) -> None:
        """Move past bytes that were handled outside the plan. Requires a single range."""
        _, stop = self._ranges[0]
        self._plan([(self.position + size_bytes, stop)])

    def _plan(self, ranges: Sequence[tuple[int, int]]) -> None:
        self._ranges = ranges
        if self._layout is not None:
            self._remaining = self._layout.shared_spans(ranges, keeps_whole=self._keeps_whole)
        self.position = ranges[0][0] if ranges else 0
        self.next = self._take_read()

    def _take_read(self) -> Read | None:
        """Remove and return the first of the remaining reads."""
        parts = next(self._remaining, None)
        if parts is None:
            return None
        _, first = parts[0]
        if len(parts) == 1:
            return Read(parts, first)
        start = min(span.start for _, span in parts)
        stop = max(span.stop for _, span in parts)
        return Read(parts, first._replace(start=start, stop=stop))


class IdPage(NamedTuple):
    """The chunk ids in one page of a manifest.

    first: the number of the page's first chunk.
    """

    first: int = 0
    ids: Sequence[bytes] = ()

    @property
    def stop(self) -> int:
        """The number of the first chunk after the page."""
        return self.first + len(self.ids)

    def has(self, number: int) -> bool:
        """Return whether the page lists the chunk with this number."""
        return self.first <= number < self.stop

    def id_of(self, number: int) -> bytes:
        """Return the id of a chunk that the page lists."""
        return self.ids[number - self.first]
