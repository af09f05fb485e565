"""A table file as a sequence of spans: neighbouring blocks that are brought into the page cache together."""

import os
import time
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from operator import attrgetter

from dynafs.storage.disk import ScanTooLong
from dynafs.storage.index.table_format import Extent, TableLayout, read_index, read_layout
from dynafs.storage.page_cache import is_wholly_cached, open_without_atime

#: Minimum size of a span. A hard disk transfers it in a twentieth of the time of a seek.
SPAN_BYTES = 64 << 10
#: A table up to this size is one span, which saves the seek to its block index.
SMALL_TABLE_BYTES = 256 << 10
#: Partitions of one table's block index that stay decoded. With more, it starts over.
PARTITIONS_MAX = 128
READ_BYTES_MAX = 1 << 20

by_last_key = attrgetter("last_key")


@dataclass(slots=True)
class BlockSpan:
    """Blocks with the keys up to `last_key`."""

    last_key: bytes
    rows: Extent
    #: the part of the block index that lists them, which RocksDB may have to read as well
    partition: Extent
    read_s: float = float("-inf")


class Table:
    """One table. Its file is not kept open, which would keep its space after a compaction. Threads that race here
    only repeat a read. Methods raise OSError and FORMAT_ERRORS."""

    def __init__(self, path: str, size_bytes: int, first_key: bytes, last_key: bytes) -> None:
        self._path = path
        self.size_bytes = size_bytes
        self.first_key = first_key
        self.last_key = last_key
        #: the layout, and each partition with an upper bound of its keys
        self._outline: tuple[TableLayout, list[tuple[bytes, Extent]]] | None = None
        self._spans: dict[Extent, list[BlockSpan]] = {}
        self._whole = BlockSpan(last_key, Extent(0, size_bytes), Extent(0, 0))

    def spans_from(self, key: bytes, *, may_wait: bool) -> Iterator[BlockSpan]:
        """Yield the spans from the one with a key on. Without may_wait, raises ScanTooLong instead of reading."""
        if self.size_bytes <= SMALL_TABLE_BYTES:
            yield self._whole
            return
        if (outline := self._outline) is None:
            with self._opened(may_wait=may_wait) as fd:
                layout = read_layout(fd, self.size_bytes)
                listed = read_index(fd, layout, layout.root) if layout.is_partitioned else []
            outline = self._outline = layout, listed or [(self.last_key, layout.root)]
        layout, partitions = outline
        for _, partition in partitions[bisect_left(partitions, (key,)) :]:
            if (spans := self._spans.get(partition)) is None:
                with self._opened(may_wait=may_wait) as fd:
                    spans = _grouped(read_index(fd, layout, partition), partition)
                if len(self._spans) >= PARTITIONS_MAX:
                    self._spans = {}
                self._spans[partition] = spans
            yield from spans[bisect_left(spans, key, key=by_last_key) :]

    def read(self, spans: Sequence[BlockSpan]) -> None:
        """Bring the bytes from the first of these spans to the last into the page cache."""
        first = spans[0]
        last = spans[-1]
        with self._opened(may_wait=True) as fd:
            for start, stop in (first.partition.start, last.partition.stop), (first.rows.start, last.rows.stop):
                for offset in range(start, min(stop, self.size_bytes), READ_BYTES_MAX):
                    os.pread(fd, min(stop - offset, READ_BYTES_MAX), offset)
        now_s = time.monotonic()
        for span in spans:
            span.read_s = now_s

    def is_cached(self) -> bool:
        """Return whether the whole table is in the page cache."""
        with self._opened(may_wait=True) as fd:
            return is_wholly_cached(fd)

    def forget(self) -> None:
        """Free the memory of the decoded block index."""
        self._outline = None
        self._spans = {}

    @contextmanager
    def _opened(self, *, may_wait: bool) -> Iterator[int]:
        if not may_wait:
            raise ScanTooLong
        fd = open_without_atime(self._path, os.O_RDONLY)
        try:
            yield fd
        finally:
            os.close(fd)


def _grouped(blocks: list[tuple[bytes, Extent]], partition: Extent) -> list[BlockSpan]:
    spans = []
    start = blocks[0][1].start
    end = blocks[-1][1].stop
    for key, (_, stop) in blocks:
        if stop == end or start + SPAN_BYTES <= stop <= end - SPAN_BYTES:
            spans.append(BlockSpan(key, Extent(start, stop), partition))
            start = stop
    return spans
