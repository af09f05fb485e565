"""Bugs in the handling of disks that went back in time, see `membership.rollback_watch`."""

from dynafs.background.rejoin.zombies import ZombieSweep
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.peer_positions import PeerPositions
from dynafs.cluster.membership.rollback_watch import RollbackWatch
from dynafs.local.storage.progress import DiskProgress

_survey = ZombieSweep._survey
_announce, _note = RollbackWatch._announce, PeerPositions.note


def _remember_until_restart(self, peer):
    """Forget at a restart how far the disks of peers had got."""
    return self._received.get(peer)


def _confirm_without_note(self, position):
    """Trust the index to hold every write that was confirmed."""
    self.position = position


def _leave_no_mark(self, position):
    """Keep no sign with the segments that records have followed their chunks."""


async def _find_no_intact_peer(self):
    """Keep the files of a snapshot that were deleted since."""
    return [], 0


async def _judge_by_age(self):
    """Take every old file that a peer lacks for deleted, whether or not tombstones were reaped."""
    intact, _ = await _survey(self)
    return intact, self._reapable_ms


def _always_advance(self):
    """Commit before every report, even an idle one."""
    return True


def _announce_latest(self):
    """Report the commits that only stored the positions of peers."""
    self._announced = self._progress.position
    _announce(self)


def _announce_once(self):
    """Repeat no report."""
    if getattr(self, "told", None) != self._announced:
        self.told = self._announced
        _announce(self)


def _note_without_retry(self, *report):
    """Take a peer's position for stored although the write has failed."""
    self._unstored.clear()
    return _note(self, *report)


def _never_align(self, is_idle):
    """Let idle nodes walk at different times."""


def _forget_generation(self, node, generation):
    """Date the losses of peers by the stamp ceiling alone."""


ROLLBACK_PLANTS = {
    "earlier-loss-voids-evidence": [(DiskHistory, "note_refilled_peer", _forget_generation)],
    "random-restore-ignores-evidence": [(DiskHistory, "note_refilled_peer", _forget_generation)],
    "peer-counts-before-repair": [(DiskHistory, "must_compare", False)],
    "idle-node-commits": [(RollbackWatch, "_must_advance", _always_advance)],
    "idle-reports-echo": [(RollbackWatch, "_announce", _announce_latest)],
    "idle-report-not-repeated": [(RollbackWatch, "_announce", _announce_once)],
    "position-not-retried": [(PeerPositions, "note", _note_without_retry)],
    "idle-walks-take-turns": [(Job, "align_while", _never_align)],
    "positions-not-durable": [(PeerPositions, "of", _remember_until_restart)],
    "log-trusted": [(DiskProgress, "confirm", _confirm_without_note)],
    "old-image-taken-for-crash": [(DiskProgress, "mark_new_chunks", _leave_no_mark)],
    "zombies-kept": [(ZombieSweep, "_survey", _find_no_intact_peer)],
    "last-copy-swept": [(ZombieSweep, "_survey", _judge_by_age)],
}
