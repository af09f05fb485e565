"""Buckets that were made again by nodes that had lost them: the first bucket of a name keeps its settings.

Problem: clients create a bucket when they do not find it. In a cluster that runs on empty disks, that record is newer
than the real one. As the last write it would end the real bucket's Deny, versioning and locks when the two meet.

Rule: if two records of a bucket know nothing of each other, and the earlier one is not just a creation that failed,
their merge is the earlier bucket under a stamp above both. All nodes derive the same stamp, and nodes that do not have
this rule take the result for an ordinary later write.

The records do not always show which is the real bucket. So whichever stays also gets the other's versioning and Object
Lock if its own are weaker: neither can be turned off, and versions may rely on them.

A node that was restored from a snapshot has its old actor name. A bucket that it made again would seem to follow the
real one, and replace it without a conflict. So a node takes a new name for each bucket's record that it first writes.
"""

from collections.abc import Collection, Iterable
from functools import partial, reduce

import msgspec

from dynafs.causality import Stamp
from dynafs.files import FileName, Record, StoredPolicy, Version
from dynafs.files.bucket_fields import CREATED, GUESSED, KNOWN_SINCE, MAY_DENY, created_ms
from dynafs.files.versioning import VERSIONING, versioning_of

#: What the keys of the records of buckets begin with.
_BUCKET_KEYS = FileName("", "").key
_NAME_MARK = "~b"


def node_actor(actor: str) -> str:
    """Return an actor's name without what `named_stamp` has added."""
    return actor.partition(_NAME_MARK)[0]


def named_stamp(key: bytes, stamp: Stamp, actors: Iterable[str]) -> Stamp:
    """Return the stamp of a decided write, which is not below the promised one. actors: of its record."""
    if not key.startswith(_BUCKET_KEYS):
        return stamp
    own = (actor for actor in actors if node_actor(actor) == stamp.actor)
    return Stamp(stamp.time, next(own, f"{stamp.actor}{_NAME_MARK}{stamp.time:x}"))


def kept_bucket(key: bytes, records: Collection[Record]) -> Version | None:
    """Return the version that a merge of a bucket's records puts above them all, None if the last write stays."""
    if not key.startswith(_BUCKET_KEYS):
        return None
    merged = reduce(partial(merge_records, key), records)
    return merged.newest if merged.time_max > max(one.time_max for one in records) else None


def merge_records(key: bytes, held: Record, incoming: Record) -> Record:
    """Return the merge of two records, with its conflicts resolved."""
    merged = held.merge(incoming)
    if not key.startswith(_BUCKET_KEYS) or len(merged.versions) != 2:
        return merged.resolved()
    last, other = merged.versions
    if _was_made_again(other, last, are_unrelated=held.context.keys().isdisjoint(incoming.context)):
        kept = _with_history_of(other, last)
    elif not last.is_file or _is_same_bucket(other, last) or (kept := _with_history_of(last, other)) is last:
        return merged.resolved()
    stamp = Stamp(last.stamp.time + 1, f"kept-{other.stamp.time:016x}")
    metadata = {CREATED: str(created_ms(kept)), **kept.metadata}
    return merged.write(msgspec.structs.replace(kept, stamp=stamp, metadata=metadata, lineage=None))


def _is_same_bucket(one: Version, other: Version) -> bool:
    """A switch that has failed must not take effect by a merge."""
    return created_ms(one) == created_ms(other)


def _protection(bucket: Version) -> tuple[bool, bool]:
    versioning = versioning_of(bucket.metadata)
    return versioning.object_lock, versioning.is_versioned


def _with_history_of(kept: Version, other: Version) -> Version:
    """Return the bucket that stays, with the other's way to keep history if that protects more."""
    if _protection(other) <= _protection(kept):
        return kept
    # Only a strong bucket can keep history.
    is_available = msgspec.json.decode(kept.inline or b"", type=StoredPolicy).is_available
    metadata = {**kept.metadata, VERSIONING: other.metadata[VERSIONING]}
    return msgspec.structs.replace(kept, metadata=metadata, inline=other.inline if is_available else kept.inline)


def _was_made_again(first: Version, last: Version, *, are_unrelated: bool) -> bool:
    """Return whether the last write is of a bucket that nodes have made without knowing of the first one.

    are_unrelated: no node has written both records.
    """
    if not first.is_file or created_ms(first) >= created_ms(last):
        return False
    if GUESSED in last.metadata and GUESSED not in first.metadata:
        return True
    if MAY_DENY in last.metadata and MAY_DENY not in first.metadata and GUESSED not in last.metadata:
        # The first one may be from a snapshot, and long deleted.
        return False
    if created_ms(first) < int(last.metadata.get(KNOWN_SINCE, 0)) <= created_ms(last):
        return True
    # A creation that failed was never changed. Beside a delete, it can only bring an empty bucket back. A bucket
    # without any metadata is from an earlier release, and has no settings to lose.
    has_only_settings = not last.metadata and bool(first.metadata.keys() - {GUESSED, KNOWN_SINCE})
    return are_unrelated and (CREATED in first.metadata or not last.is_file or has_only_settings)
