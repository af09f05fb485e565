"""Planted bugs that let a lock depend on the record of its bucket."""

from dynafs.files import Record, Version
from dynafs.membership import DiskHistory
from dynafs.replica import remade_buckets


def _yield_to_any_write(self, other):
    """Let a later plain write replace a head with history."""
    return False


def _note_no_start(self, wall_ms):
    """Take a real bucket that was never changed for a creation that failed."""


def _own_history(kept, other):
    """Turn Object Lock off when two buckets of one name meet."""
    return kept


#: For bugs whose damage the guards of coordinators and replicas would prevent.
UNGUARDED_HEADS = (Version, "has_history", property(lambda _: False))
LOCK_PLANTS = {
    "plain-write-replaces-history": [(Record, "withstands", _yield_to_any_write)],
    "unchanged-bucket-taken-for-failed": [(DiskHistory, "note_start", _note_no_start)],
    "lock-dropped-by-a-merge-of-buckets": [(remade_buckets, "_with_history_of", _own_history)],
}
