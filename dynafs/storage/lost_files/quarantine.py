"""The quarantine by segment. A few missing files can put millions of rows there, too many to read for each question."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import NamedTuple

from dynafs.errors import StoreError
from dynafs.storage.disk import ChunkPlace, Index, decode_quarantined, is_accepted_row


class Held(NamedTuple):
    """The quarantined chunks of a segment. end: an offset that none of them exceeds, and that the file once had."""

    chunks: int = 0
    end: int = 0


class QuarantineCounts:
    """Counted once for each opening of the index. Only the chunk lane changes the counts, and any thread reads them."""

    def __init__(self, index: Index, *, counts_accepted: bool = True) -> None:
        self._index = index
        self._counts_accepted = counts_accepted
        self._held: dict[int, Held] = {}
        #: of the index for which the counts are exact
        self._opening: int | None = None
        self._catch_up()

    def _catch_up(self) -> None:
        if self._opening != (opening := self._index.opening):
            with suppress(StoreError):  # `by_segment` raises it
                self._held = self._count()
                self._opening = opening

    def _count(self) -> dict[int, Held]:
        held: dict[int, Held] = {}
        _add(held, self._places(row for _, row in self._index.scan("quarantine", b"")), 1)
        return held

    def _places(self, rows: Iterable[bytes | None]) -> Iterator[ChunkPlace]:
        return (decode_quarantined(row) for row in rows if row and (self._counts_accepted or not is_accepted_row(row)))

    def by_segment(self) -> dict[int, Held]:
        """Return the segments with quarantined chunks. Raises StoreError."""
        return dict(self._held) if self._opening == self._index.opening else self._count()

    @contextmanager
    def changing(self, rows: Mapping[bytes, ChunkPlace | None]) -> Iterator[None]:
        """Follow a batch that is applied in this context. rows: {chunk id: its place in quarantine, if any, after}."""
        self._catch_up()
        is_exact = self._opening == self._index.opening
        left = [*self._places(self._index.get("quarantine", one) for one in rows)] if self._held and is_exact else []
        # Before the chunks leave the index, or compaction could take them for dead space.
        _add(self._held, filter(None, rows.values()), 1)
        try:
            yield
        except BaseException:
            self._opening = None
            raise
        _add(self._held, left, -1)
        self._catch_up()


def _add(held: dict[int, Held], places: Iterable[ChunkPlace], sign: int) -> None:
    for place in places:
        chunks, end = held.get(place.segment, (0, 0))
        if chunks + sign > 0:
            held[place.segment] = Held(chunks + sign, max(end, place.end))
        else:
            held.pop(place.segment, None)
