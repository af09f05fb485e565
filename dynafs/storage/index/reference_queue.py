"""The queue of references that garbage collection has to look at, so that it need not read all the others.

Entries are stored in `node`: "suspect:", chunk id, upload id -> the collector's note, empty at first. A family of their
own would keep older releases from opening the index. The prefix sorts after those that are scanned there, so no other
scan steps over the deletion marks of the queue.

A release adds its entry in the same batch, and the removal of a reference removes it. Otherwise the queue may be
incomplete or out of date, for example after an older release has used the directory: the collector decides by the
reference itself, and `garbage_collection.reference_sweep` adds what is missing.
"""

from collections.abc import Callable, Iterable
from itertools import islice, takewhile

from dynafs.ports import QueueEntry, Reference
from dynafs.storage.disk import Batch, Index
from dynafs.storage.index.row_codecs import CHUNK_ID_SIZE_BYTES, reference_in

_PREFIX = b"suspect:"


def enqueue(batch: Batch, row: bytes) -> None:
    """Add the entry of a reference, or clear its note. row: chunk id and upload id."""
    batch.put("node", _PREFIX + row, b"")


def dequeue(batch: Batch, row: bytes) -> None:
    """Remove the entry of a reference."""
    batch.delete("node", _PREFIX + row)


def enqueue_missing(index: Index, batch: Batch, references: Iterable[Reference]) -> None:
    """Add the entries that the queue lacks; the others keep their notes."""
    for one in references:
        if index.get("node", _PREFIX + (row := one.chunk_id + one.upload_id)) is None:
            enqueue(batch, row)


def update_entries(
    batch: Batch, entries: Iterable[QueueEntry], current: Callable[[bytes, bytes], Reference | None]
) -> None:
    """Store the notes of entries, and remove those without one. An entry whose reference has changed is left alone: it
    may have been released again. current: returns a chunk's reference from an upload as it is now."""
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
    notes = ((key.removeprefix(_PREFIX), note) for key, note in islice(rows, limit))
    return [QueueEntry(row, reference_in(row, index.get("references", row)), note) for row, note in notes]
