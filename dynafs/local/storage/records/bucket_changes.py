"""Counts the writes of records in the buckets that clients watch.

The number and size of a bucket's objects do not show every change: they stay the same after a rename, an overwrite of
equal size, or a delete in a versioned bucket.
"""

from collections.abc import Iterable

BUCKETS_MAX = 1024


class BucketChanges:
    """One node's counts. The event loop reads them, and the thread that commits records raises them."""

    def __init__(self) -> None:
        #: {bucket: its count}. No entry is ever removed, so the two threads need no lock.
        self.counts: dict[bytes, int] = {}

    def read(self, bucket: str) -> int:
        """Return a number that differs after each write in a bucket."""
        if len(self.counts) > BUCKETS_MAX:
            self.counts = {}
        return self.counts.setdefault(bucket.encode(), 0)

    def note(self, keys: Iterable[bytes]) -> None:
        """Count the writes of the records with these keys."""
        counts = self.counts
        for key in keys:
            bucket = key.partition(b"\0")[0]
            if bucket in counts:
                counts[bucket] += 1
