"""Bugs in what nodes conclude when several have lost their disks, see `membership.lost_writes`."""

from dynafs.background.resync.refill import Refill
from dynafs.cluster.membership.disk_history import Loss
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.cluster.replica.manifests import ManifestService

_may_have_lost_writes = LostWrites._may_have_lost_writes


def _ignore(self, *arguments):
    """Overlook the evidence."""


def _trust_any_owner(self, owners):
    """Take an owner that was off for one that has all writes."""
    self._disk.loss.witnesses = list(owners)
    return _may_have_lost_writes(self, owners)


def _trust_no_owner(self, owners):
    """Call the operator although an owner has been running all along."""
    self._disk.loss.witnesses = []
    return _may_have_lost_writes(self, owners)


def _trust_the_sweep(self, owners):
    """Say nothing of records that went on the word of an owner which may never have had them."""
    self._disk.loss.has_unsure_removals = False
    return _may_have_lost_writes(self, owners)


def _trust_any_copy(self):
    """Take a copy for complete although a peer remembers a later state."""
    return self.is_copy


SLIP_PLANTS = {
    "losses-of-peers-ignored": [(LostWrites, "note_peer", _ignore)],
    "stale-owner-is-a-witness": [(LostWrites, "_may_have_lost_writes", _trust_any_owner)],
    "complete-copy-is-a-loss": [(Loss, "is_mere_copy", False)],
    "old-copy-believed": [(Loss, "is_mere_copy", property(_trust_any_copy))],
    "witness-ignored": [(LostWrites, "_may_have_lost_writes", _trust_no_owner)],
    "unsure-sweep-not-reported": [(LostWrites, "_may_have_lost_writes", _trust_the_sweep)],
    "real-disk-not-recognized": [(LostWrites, "_recognize", _ignore)],
    "writes-to-a-stand-in-forgotten": [(LostWrites, "_has_own_writes", False)],
    "scan-answered-with-lost-writes": [(ManifestService, "_check_no_lost_writes", _ignore)],
    "no-search-after-a-rollback": [(Refill, "_may_have_lost_chunks", _ignore)],
}
