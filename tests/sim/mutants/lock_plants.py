"""Planted bugs that let a lock depend on the record of its bucket."""

from dynafs.cluster.coordinator import decision
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.replica import forked_heads, remade_buckets
from dynafs.core.files import Record, Version


def _yield_to_any_write(self, other):
    """Let a later unversioned write replace a head with history."""
    return False


def _note_no_start(self, wall_ms):
    """Take a real bucket that was never changed for a creation that failed."""


def _own_history(kept, other):
    """Turn Object Lock off when two buckets of one name meet."""
    return kept


def _same_actor(key, stamp, actors):
    """Let a bucket that a restored node creates again seem to follow the real one."""
    return stamp


def _last_lock(winner, loser, now_ms):
    """Let the last write of a version lift a lock that its side has missed."""


def _never_last(self, own, successor):
    """Let an old disk give up a locked head that another has followed."""
    return False


#: For bugs whose damage the guards of coordinators and replicas would prevent.
UNGUARDED_HEADS = (Version, "has_history", property(lambda _: False))
LOCK_PLANTS = {
    "random-fork-replaces-history": [(Record, "rejects_unversioned", _yield_to_any_write)],
    "restored-node-covers-its-bucket": [(decision, "named_stamp", _same_actor)],
    "lock-lifted-by-restored-nodes": [(forked_heads, "with_lock_of", _last_lock)],
    "old-disk-gives-up-a-locked-head": [(forked_heads.ForkedHeads, "_may_be_last", _never_last)],
    "plain-write-replaces-history": [(Record, "rejects_unversioned", _yield_to_any_write)],
    "unchanged-bucket-taken-for-failed": [(DiskHistory, "note_start", _note_no_start)],
    "lock-dropped-by-a-merge-of-buckets": [(remade_buckets, "_with_history_of", _own_history)],
}
