"""Counts the rows that indexes return. Unlike a time, that count is the same on a busy machine."""

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import pytest

from dynafs.local.storage.index.rocks_index import RocksIndex


@contextmanager
def rows_read(*indexes: RocksIndex) -> Iterator[Counter[str]]:
    """Count {family: rows} of scans and single reads within the block; `total()` adds them up. A node's index is
    `cluster.rows(name).index`. Without arguments, count all indexes of this process, also those opened meanwhile."""
    counts, lock = Counter[str](), threading.Lock()

    def count(index, family):
        if not indexes or index in indexes:
            with lock:
                counts[family] += 1

    def counting_get(get):
        def counted(index, family, key):
            count(index, family)
            return get(index, family, key)

        return counted

    def counting_scan(scan):
        def counted(index, family, start):
            rows, jump = scan(index, family, start), None
            with suppress(StopIteration):
                while True:
                    row = rows.send(jump)
                    count(index, family)
                    jump = yield row

        return counted

    with pytest.MonkeyPatch.context() as patch:
        # Every single read begins here.
        patch.setattr(RocksIndex, "get_cached", counting_get(RocksIndex.get_cached))
        for name in ("scan", "scan_briefly", "scan_in_bulk"):
            patch.setattr(RocksIndex, name, counting_scan(getattr(RocksIndex, name)))
        yield counts
