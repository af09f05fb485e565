"""Maintains marker rows, by which a version listing finds deleted files that still have a version history.

A deleted file has no ordinary listing row (`listing_rows`). It gets a marker row, a copy of its record, if its
tombstone is an S3 delete marker or carries a note: a pending change to a noncurrent version.

Both kinds of rows are in the column family `live`, so a version listing reads them from one snapshot. Marker rows have
their own key prefix, so ordinary listings never step over them.
"""

from dynafs.core.wire.records import decode_record
from dynafs.errors import RemoteProtocolError
from dynafs.local.storage.disk import Batch, Index

#: The prefix before the record's key. It sorts before the name of every client's bucket.
MARKED = b"!"


class MarkerWrites:
    """The changes of marker rows in one batch of writes."""

    def __init__(self, index: Index, batch: Batch) -> None:
        self._index = index
        self._batch = batch
        self._added: set[bytes] = set()

    def set_record(self, key: bytes, data: bytes, *, has_file: bool, had_record: bool) -> None:
        """Set the marker row of a record, or remove it if the record's new contents need none.

        data: the encoded record, empty if it is removed.
        has_file: whether the record gets an ordinary listing row.
        had_record: whether it replaces a record, which may have had a marker row.
        """
        if not has_file and _needs_marker_row(data):
            self._batch.put("live", MARKED + key, data)
            self._added.add(key)
        elif key in self._added or (had_record and self._index.get("live", MARKED + key) is not None):
            # A blind delete on every overwrite would leave deletion marks for listings to step over.
            self._batch.delete("live", MARKED + key)


def _needs_marker_row(data: bytes) -> bool:
    try:
        newest = decode_record(data).newest
    except RemoteProtocolError:
        return True  # so that listings report the damage
    return newest is not None and newest.history is not None and newest.history.is_needed
