"""Reads parts of a RocksDB table (SST file) into the page cache, for `read_ahead`.

A table stores its rows in blocks, in key order. Its block index lists these blocks, and may itself be split into
partitions. This module groups neighbouring blocks into spans, which are large enough to be worth one disk read.
"""

import os
import time
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from operator import attrgetter

from dynafs.local.storage.disk import ScanTooLong
from dynafs.local.storage.index.table_format import Extent, TableLayout, read_index, read_layout
from dynafs.local.storage.page_cache import is_wholly_cached, open_without_atime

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
    #: the monotonic time at which the span was last read
    read_s: float = float("-inf")


class Table:
    """One table file. Its methods raise OSError and FORMAT_ERRORS.

    The file is not kept open, because its space could then not be freed after a compaction. There is no lock: threads
    that race here only repeat a read.
    """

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
        """Yield the spans in key order, starting with the one that may contain `key`.

        may_wait: if False, raise ScanTooLong instead of reading the block index from the file.
        """
        if self.size_bytes <= SMALL_TABLE_BYTES:
            yield self._whole
            return
        layout, partitions = self._outline or self._read_outline(may_wait=may_wait)
        first_partition = bisect_left(partitions, (key,))
        for _, partition in partitions[first_partition:]:
            spans = self._spans.get(partition)
            if spans is None:
                spans = self._read_partition(layout, partition, may_wait=may_wait)
            first_span = bisect_left(spans, key, key=by_last_key)
            yield from spans[first_span:]

    def _read_outline(self, *, may_wait: bool) -> tuple[TableLayout, list[tuple[bytes, Extent]]]:
        """Read and cache the layout and the list of partitions. An unpartitioned block index counts as one."""
        with self._opened(may_wait=may_wait) as fd:
            layout = read_layout(fd, self.size_bytes)
            partitions = [(self.last_key, layout.root)]
            if layout.is_partitioned:
                partitions = read_index(fd, layout, layout.root)
        self._outline = (layout, partitions)
        return layout, partitions

    def _read_partition(self, layout: TableLayout, partition: Extent, *, may_wait: bool) -> list[BlockSpan]:
        """Read one partition of the block index, and cache and return its spans."""
        with self._opened(may_wait=may_wait) as fd:
            spans = _group_into_spans(read_index(fd, layout, partition), partition)
        if len(self._spans) >= PARTITIONS_MAX:
            self._spans = {}
        self._spans[partition] = spans
        return spans

    def read(self, spans: Sequence[BlockSpan]) -> None:
        """Bring the bytes from the first of these spans to the last into the page cache."""
        first = spans[0]
        last = spans[-1]
        index_range = (first.partition.start, last.partition.stop)
        rows_range = (first.rows.start, last.rows.stop)
        with self._opened(may_wait=True) as fd:
            for start, stop in (index_range, rows_range):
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


def _group_into_spans(blocks: list[tuple[bytes, Extent]], partition: Extent) -> list[BlockSpan]:
    """Group the blocks of a partition into spans of at least SPAN_BYTES. A shorter remainder joins the last span."""
    spans = []
    start = blocks[0][1].start
    end = blocks[-1][1].stop
    for key, (_, stop) in blocks:
        if stop == end or start + SPAN_BYTES <= stop <= end - SPAN_BYTES:
            spans.append(BlockSpan(key, Extent(start, stop), partition))
            start = stop
    return spans
