"""Planted bugs that bring a revoked access key back."""

from dynafs.background.garbage_collection import tombstones
from dynafs.cluster.replica import remade_keys
from dynafs.objects.catalog.access_keys import AccessKeys


def _never_again(first, later):
    """Let a key that was made on empty disks win as the last write."""
    return False


def _any_tombstone(version):
    """Reap the revocation of a first key."""
    return not version.is_file


def _time_of_stamp(version):
    """Take a version that a merge has kept for a new write."""
    return version.stamp.time


def _keep_cache(_):
    """Go on using the keys that were read before a loss was found."""


KEY_PLANTS = {
    "remade-key-stays-cached": [(AccessKeys, "drop_all", _keep_cache)],
    "key-created-anew-wins": [(remade_keys, "_was_made_again", _never_again)],
    "revocation-of-first-key-reaped": [(tombstones, "is_reapable", _any_tombstone)],
    "kept-key-outranks-its-revocation": [(remade_keys, "_written", _time_of_stamp)],
}
