"""Suspects: references that the collector checks although they are neither released nor old.

The suspicion is a note in the reference's queue entry, so the reference itself still tells the backstop whether its
upload was ever a version. The note has the reference's time, so a confirmation ends the suspicion.
"""

from collections.abc import Iterable

from dynafs.background.garbage_collection.grace import Grace
from dynafs.local.ports import QueueEntry, Reference, Store


def _note_of(reference: Reference) -> bytes:
    return reference.since_ms.to_bytes(8)


def is_suspected(entry: QueueEntry, grace: Grace) -> bool:
    """Return whether a reference awaits its first check as a suspect, or a check has found no version of it."""
    if entry.reference is None:
        return False
    return entry.note == _note_of(entry.reference) or grace.first_check_s(entry) is not None


async def entry_of(store: Store, reference: Reference) -> QueueEntry:
    """Return the queue entry of a reference, without a note if it is not queued. Raises StoreError."""
    row = reference.chunk_id + reference.upload_id
    before = (int.from_bytes(row) - 1).to_bytes(len(row))
    found = [entry for entry in await store.scan_queue(before, 1) if entry.row == row]
    return found[0] if found else QueueEntry(row, reference, None)


async def suspect(store: Store, grace: Grace, references: Iterable[Reference]) -> None:
    """Have the collector check these references. Those that it has checked keep their notes. Raises StoreError."""
    entries = []
    for reference in references:
        entry = await entry_of(store, reference)
        if not is_suspected(entry, grace):
            entries.append(QueueEntry(entry.row, reference, _note_of(reference)))
    if entries:
        await store.update_queue(entries)
