"""Keeps a count in memory of the quarantined (damaged or lost) chunks of each segment file.

The status and compaction need these counts. A few missing files can put millions of rows into the index's `quarantine`
family, which are too many to scan each time.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import NamedTuple

from dynafs.errors import StoreError
from dynafs.local.storage.disk import ChunkPlace, Index, decode_quarantined, is_accepted_row


class Held(NamedTuple):
    """A summary of the quarantined chunks of one segment.

    chunks: their number.
    end: an offset that none of them exceeds, and that the file once reached.
    """

    chunks: int = 0
    end: int = 0


class QuarantineCounts:
    """Counts the quarantine each time the index is opened, and then follows its changes.

    Only the thread that commits chunks changes the counts. Any thread may read them.

    counts_accepted: whether to include chunks whose damage has been accepted (`FileCheck.accept_damage`).
    """

    def __init__(self, index: Index, *, counts_accepted: bool = True) -> None:
        self._index = index
        self._counts_accepted = counts_accepted
        self._by_segment: dict[int, Held] = {}
        #: the value of `Index.opening` for which the counts are exact, None if they must be counted again
        self._counted_opening: int | None = None
        self._recount_if_stale()

    def _recount_if_stale(self) -> None:
        opening = self._index.opening
        if self._counted_opening != opening:
            with suppress(StoreError):  # `by_segment` raises it
                self._by_segment = self._count()
                self._counted_opening = opening

    def _count(self) -> dict[int, Held]:
        held: dict[int, Held] = {}
        rows = (row for _, row in self._index.scan("quarantine", b""))
        _add(held, self._places(rows), 1)
        return held

    def _places(self, rows: Iterable[bytes | None]) -> Iterator[ChunkPlace]:
        """Yield the chunk's place for each of these quarantine rows that exists and is to be counted."""
        for row in rows:
            if row and (self._counts_accepted or not is_accepted_row(row)):
                yield decode_quarantined(row)

    def by_segment(self) -> dict[int, Held]:
        """Return the segments with quarantined chunks. Raises StoreError."""
        return dict(self._by_segment) if self._counted_opening == self._index.opening else self._count()

    def changing(self, rows: Mapping[bytes, ChunkPlace | None]) -> AbstractContextManager[None]:
        """Return a context that updates the counts for a batch, which the caller applies inside it.

        rows: {chunk id: its quarantined place after the batch, None if it is not in quarantine then}
        """
        self._recount_if_stale()
        return self._following(rows) if rows else nullcontext()

    @contextmanager
    def _following(self, rows: Mapping[bytes, ChunkPlace | None]) -> Iterator[None]:
        is_exact = self._counted_opening == self._index.opening
        old_places: list[ChunkPlace] = []
        if self._by_segment and is_exact:
            old_rows = (self._index.get("quarantine", chunk_id) for chunk_id in rows)
            old_places = list(self._places(old_rows))
        # Count the chunks before they leave the index, or compaction could take them for dead space.
        _add(self._by_segment, filter(None, rows.values()), 1)
        try:
            yield
        except BaseException:
            self._counted_opening = None
            raise
        _add(self._by_segment, old_places, -1)
        self._recount_if_stale()


def _add(held: dict[int, Held], places: Iterable[ChunkPlace], sign: int) -> None:
    """Add chunks to the counts of their segments, or subtract them if `sign` is -1."""
    for place in places:
        chunks, end = held.get(place.segment, (0, 0))
        if chunks + sign > 0:
            held[place.segment] = Held(chunks + sign, max(end, place.end))
        else:
            held.pop(place.segment, None)
