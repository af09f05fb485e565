"""The queue of references that garbage collection has to look at, so that it need not read all the others.

In this module, `row` is the key of a reference: the chunk id followed by the upload id.

Entries are stored in `node`: "suspect:", chunk id, upload id -> the collector's note, empty at first. A family of their
own would keep older releases from opening the index. The prefix sorts after those that are scanned there, so no other
scan steps over the deletion marks of the queue.

The batch that releases a reference adds its entry, and the one that removes a reference removes it. Otherwise the queue
may be incomplete or out of date, for example after an older version of dynafs has used the directory: the collector
decides by the reference itself, and `garbage_collection.reference_sweep` adds what is missing.
"""

from collections.abc import Callable, Iterable
from itertools import islice, takewhile

from dynafs.local.ports import QueueEntry, Reference
from dynafs.local.storage.disk import Batch, Index
from dynafs.local.storage.index.row_codecs import CHUNK_ID_SIZE_BYTES, reference_in

_PREFIX = b"suspect:"


def enqueue(batch: Batch, row: bytes) -> None:
    """Add the entry of a reference, or clear its note if it is queued already."""
    batch.put("node", _PREFIX + row, b"")


def dequeue(batch: Batch, row: bytes) -> None:
    """Remove the entry of a reference that is gone, or that the collector has finished with. No chunk is affected."""
    batch.delete("node", _PREFIX + row)


def enqueue_missing(index: Index, batch: Batch, references: Iterable[Reference]) -> None:
    """Add the entries that the queue lacks; the others keep their notes."""
    for reference in references:
        row = reference.chunk_id + reference.upload_id
        if index.get("node", _PREFIX + row) is None:
            enqueue(batch, row)


def update_entries(
    batch: Batch, entries: Iterable[QueueEntry], current: Callable[[bytes, bytes], Reference | None]
) -> None:
    """Store the collector's notes, and remove the entries whose note is None.

    An entry is left alone if its reference has changed since the collector read it: it may have been released again.

    current: returns the reference that is stored now for a chunk id and an upload id.
    """
    for row, reference, note in entries:
        if current(row[:CHUNK_ID_SIZE_BYTES], row[CHUNK_ID_SIZE_BYTES:]) != reference:
            continue
        if note is None:
            dequeue(batch, row)
        else:
            batch.put("node", _PREFIX + row, note)


def scan_queue(index: Index, after: bytes, limit: int) -> list[QueueEntry]:
    """Return up to `limit` entries after a pair of chunk and upload id, in this order."""
    rows = takewhile(lambda row: row[0].startswith(_PREFIX), index.scan("node", _PREFIX + after + b"\0"))
    entries = []
    for key, note in islice(rows, limit):
        row = key.removeprefix(_PREFIX)
        reference = reference_in(row, index.get("references", row))
        entries.append(QueueEntry(row, reference, note))
    return entries
