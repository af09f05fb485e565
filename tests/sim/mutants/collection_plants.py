"""Bugs in the queue of garbage collection."""

from dynafs.background.garbage_collection import grace
from dynafs.background.garbage_collection.backstop import Backstop
from dynafs.background.garbage_collection.job import GarbageCollector
from dynafs.background.garbage_collection.orphans import OrphanCount
from dynafs.background.garbage_collection.recorded_deletes import RecordedDeletes
from dynafs.background.garbage_collection.reference_checks import ReferenceChecks
from dynafs.background.garbage_collection.reference_sweep import ReferenceSweep
from dynafs.cluster.membership.loss_acceptance import LossAcceptance
from dynafs.local.storage import chunk_batch, recovery
from dynafs.local.storage.records.ended_uploads import EndedUploadTable
from dynafs.objects.contents.missed_releases import MissedReleases
from dynafs.objects.contents.references import ReferenceNotifier

_remove_unused, _is_due = GarbageCollector._remove_unused, ReferenceSweep.is_due


def _sweep_always(self):
    """Read all references in every run."""
    return True


def _trust_the_queue_at_start(self):
    """Skip the first sweep."""
    self._swept = self._swept or (self._cluster.view.version, self._clock.monotonic_s())
    return _is_due(self)


def _queue_nothing(batch, row):
    """Leave released references to the next sweep."""


async def _scan_once_per_run(self, *arguments):
    """Leave the chunks that do not fit into one scan to later runs."""
    await _remove_unused(self, *arguments)
    return False


def _trust_any_note(self, entry):
    """Count the grace from a check by an older version, whose clock was another one."""
    return grace._NOTE.unpack_from(entry.note)[2] if entry.note else None


async def _keep_dead_references_of_used_chunks(self, *arguments):
    """Leave them to the next second check."""
    drop_all = self._drop_all
    self._drop_all = lambda expired, keeps_last: drop_all([] if keeps_last else expired, keeps_last=keeps_last)
    try:
        return await _remove_unused(self, *arguments)
    finally:
        del self._drop_all


async def _trust_the_first_lookup(self, confirmed):
    """Leave references confirmed whose releases arrived during the check."""


async def _store_nothing(self):
    """Forget the running time with the process."""


def _never_retry(self):
    """Send failed releases again only when some peer comes up."""


def _forget_release(self, node, rows):
    """Send each release only once."""


def _drop_unless_held(self, entry):
    """Give an orphan no more time than a deleted chunk."""
    return not self._is_held


def _suspect_nothing(self, causes):
    """Hold orphans only after a loss that a node has noticed."""
    return False


def _trust_any_index(index):
    """Take the chunks that a new index finds for the remains of a crash."""
    return True


def _forget_acceptance(self):
    """End the alarm when its file is deleted, and keep no note of that."""
    self.follow_file()


async def _mark_nothing(self, is_used):
    """Ask no owner about the records of orphans."""


def _record_no_delete(self, upload_ids):
    """Leave the record of a delete to its release."""
    return []


async def _take_all_for_deleted(self, upload_ids):
    """Take a missing version for a deleted one."""
    return set(upload_ids)


def _add_nothing(self, upload_ids):
    """Record no end for a write that was overwritten before any owner stored it."""
    return self.remove([])


async def _keep_deletes(self):
    """Leave the ring with the only record of a delete."""


def _always_calm(self):
    """Forget deletes while a member is away."""
    return True


def _owners_only(self, chunk_id):
    """Send no release to a fallback."""
    return self._cluster.owners(chunk_id)


async def _ask_about_no_delete(self, due, known):
    """Ask no member for recorded deletes."""
    return due


#: For bugs about silent members, which the backstop would hide, since it waits for them too.
WITHOUT_BACKSTOP = [
    (Backstop, "mark", _mark_nothing),
    (Backstop, "may_drop", lambda *_: True),
    (ReferenceChecks, "_with_missed_releases", _ask_about_no_delete),
]

COLLECTION_PLANTS = {
    "overtaken-write-not-recorded": [(EndedUploadTable, "add", _add_nothing)],
    "delete-not-recorded": [(EndedUploadTable, "entries", _record_no_delete)],
    "missing-taken-for-deleted": [(EndedUploadTable, "among", _take_all_for_deleted)],
    "deletes-leave-with-their-node": [(RecordedDeletes, "hand_over", _keep_deletes)],
    "deletes-age-in-an-absence": [(RecordedDeletes, "_is_calm", _always_calm)],
    "fallback-gets-no-release": [(ReferenceNotifier, "_holders", _owners_only)],
    "orphan-freed-at-once": [(Backstop, "may_drop", _drop_unless_held)],
    "vanished-records-believed": [(OrphanCount, "is_suspect", _suspect_nothing)],
    "acceptance-forgotten": [(LossAcceptance, "check", _forget_acceptance)],
    "empty-index-believed": [(recovery, "has_commits", _trust_any_index)],
    "check-undoes-release": [(ReferenceChecks, "_recheck", _trust_the_first_lookup)],
    "dead-reference-outlasts-scan": [(GarbageCollector, "_remove_unused", _keep_dead_references_of_used_chunks)],
    "swept-in-every-run": [(ReferenceSweep, "is_due", _sweep_always)],
    "queue-trusted-at-start": [(ReferenceSweep, "is_due", _trust_the_queue_at_start)],
    "release-not-queued": [(chunk_batch, "enqueue", _queue_nothing)],
    "one-scan-per-run": [(GarbageCollector, "_remove_unused", _scan_once_per_run)],
    "check-outlives-its-process": [(grace.Grace, "first_check_s", _trust_any_note)],
    "grace-begins-anew": [(grace.Grace, "store", _store_nothing)],
    "failed-release-not-retried": [(ReferenceNotifier, "_plan_retry", _never_retry)],
    "missed-release-forgotten": [(MissedReleases, "add", _forget_release)],
}
