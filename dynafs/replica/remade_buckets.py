"""Buckets that were made again by nodes that had lost them: the first bucket of a name keeps its settings.

Problem: clients create a bucket when they do not find it. In a cluster that runs on empty disks, that record is newer
than the real one. As the last write it would end the real bucket's Deny, versioning and locks when the two meet.

Rule: if two records of a bucket know nothing of each other, and the earlier one is not just a creation that failed,
their merge is the earlier bucket under a stamp above both. All nodes derive the same stamp, and nodes that do not have
this rule take the result for an ordinary later write.
"""

import msgspec

from dynafs.causality import Stamp
from dynafs.files import FileName, Record, Version
from dynafs.files.bucket_fields import CREATED, GUARD, GUESSED, created_ms

#: What the keys of the records of buckets begin with.
_BUCKET_KEYS = FileName("", "").key


def merge_records(key: bytes, held: Record, incoming: Record) -> Record:
    """Return the merge of two records, with its conflicts resolved."""
    merged = held.merge(incoming)
    if not key.startswith(_BUCKET_KEYS) or len(merged.versions) != 2:
        return merged.resolved()
    last, other = merged.versions
    if not _was_made_again(other, last, are_unrelated=held.context.keys().isdisjoint(incoming.context)):
        return merged.resolved()
    stamp = Stamp(last.stamp.time + 1, f"kept-{other.stamp.time:016x}")
    metadata = {CREATED: str(created_ms(other)), **other.metadata}
    return merged.write(msgspec.structs.replace(other, stamp=stamp, metadata=metadata, lineage=None))


def _was_made_again(first: Version, last: Version, *, are_unrelated: bool) -> bool:
    """Return whether the last write is of a bucket that nodes have made without knowing of the first one.

    are_unrelated: no node has written both records.
    """
    if not first.is_file or created_ms(first) >= created_ms(last):
        return False
    if GUESSED in last.metadata and GUESSED not in first.metadata:
        return True
    if GUARD in last.metadata and GUARD not in first.metadata and GUESSED not in last.metadata:
        # The first one may be from a snapshot, and long deleted.
        return False
    # A creation that failed was never changed. Beside a delete, it can only bring an empty bucket back.
    return are_unrelated and (CREATED in first.metadata or not last.is_file)
