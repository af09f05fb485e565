"""Listing rows: a summary of every record that has a file, stored beside the records.

Problem: a delete leaves a tombstone for days, and small files are stored inside their records. Listings that read the
records themselves become slow with old buckets and large records.

Rule: the batch that writes a record also sets or removes its row in `live`, so both always match. A listing page reads
only these rows, and its cost depends only on its length.

Alternatives: a cursor that stops after a number of tombstones turns one request into many slow ones; file counts per
range of names cost a read for every write; rows with keys alone require reading every record.
"""

from itertools import islice

from dynafs.errors import RemoteProtocolError
from dynafs.storage.disk import Batch, Index
from dynafs.storage.index.bucket_counts import build_counts
from dynafs.storage.index.marker_rows import MarkerWrites
from dynafs.storage.index.row_uploads import index_upload
from dynafs.wire.records import check_record, listing_row

#: The state of `live`, stored in `node`. With any other value, `live` must be built.
_STATE_KEY = b"live"
_STATE = b"2"
_BUILD_ROWS = 1000


def add_listing_row(batch: Batch, key: bytes, data: bytes) -> bytes:
    """Add the listing row of a record to the batch that writes the record; return the row, empty if there is none.
    data: empty if the record is removed."""
    row = listing_row(data)
    _set_row(batch, key, row)
    return row


def _set_row(batch: Batch, key: bytes, row: bytes) -> None:
    index_upload(batch, key, has_version=bool(row))
    if row:
        batch.put("live", key, row)
    else:
        batch.delete("live", key)


def _stored_row(data: bytes) -> bytes:
    """Return the row of a stored record. A damaged record is returned unchanged, so that listings report the damage."""
    try:
        check_record(data)
    except RemoteProtocolError:
        return data
    return listing_row(data)


def build_listing_rows(index: Index, *, is_forced: bool = False) -> None:
    """Build `live` from the records, and the counts of its rows, unless it is up to date. is_forced: in any case."""
    if index.get("node", _STATE_KEY) == _STATE and not is_forced:
        return
    # Clear the state first, so that an interrupted build starts over at the next start.
    batch = index.batch()
    batch.delete("node", _STATE_KEY)
    index.apply(batch)
    for family in ("live", "records"):
        rows = index.scan_in_bulk(family, b"")
        while page := list(islice(rows, _BUILD_ROWS)):
            batch = index.batch()
            markers = MarkerWrites(index, batch)
            for key, data in page:
                row = _stored_row(data) if family == "records" else b""
                _set_row(batch, key, row)
                if family == "records":
                    markers.set_record(key, data, has_file=bool(row), had_record=False)
            index.apply(batch)
    build_counts(index, is_forced=True)
    batch = index.batch()
    batch.put("node", _STATE_KEY, _STATE)
    index.apply(batch)
    index.sync()
