"""Listing rows of deleted files that have a history: heads whose tombstone is a delete marker or has a note.

They are in `live` under a prefix of their own, so ordinary listings never step over them, and a version listing reads
both kinds from one snapshot.
"""

from dynafs.errors import RemoteProtocolError
from dynafs.storage.disk import Batch, Index
from dynafs.wire.records import decode_record

#: Before a head's key. It sorts before the name of every client's bucket.
MARKED = b"!"


class MarkerWrites:
    """The changes of marker rows in one batch of writes."""

    def __init__(self, index: Index, batch: Batch) -> None:
        self._index = index
        self._batch = batch
        self._added: set[bytes] = set()

    def set_record(self, key: bytes, data: bytes, *, has_file: bool, had_record: bool) -> None:
        """Set or remove the marker row of a record. data: empty if the record is removed."""
        if not has_file and _is_marked(data):
            self._batch.put("live", MARKED + key, data)
            self._added.add(key)
        elif key in self._added or (had_record and self._index.get("live", MARKED + key) is not None):
            # A blind delete on every overwrite would leave deletion marks for listings to step over.
            self._batch.delete("live", MARKED + key)


def _is_marked(data: bytes) -> bool:
    try:
        newest = decode_record(data).newest
    except RemoteProtocolError:
        return True  # so that listings report the damage
    return newest is not None and newest.history is not None and newest.history.is_needed
