"""Bugs in the handling of disks that went back in time, see `membership.rollback_watch`."""

from dynafs.healing.zombies import ZombieSweep
from dynafs.membership.peer_positions import PeerPositions
from dynafs.storage.progress import DiskProgress

_survey = ZombieSweep._survey


def _remember_until_restart(self, peer):
    """Forget at a restart how far the disks of peers had got."""
    return self._received.get(peer)


def _confirm_without_note(self, position):
    """Trust the index to hold every write that was confirmed."""
    self.position = position


async def _find_no_intact_peer(self):
    """Keep the files of a snapshot that were deleted since."""
    return [], 0


async def _judge_by_age(self):
    """Take every old file that a peer lacks for deleted, whether or not tombstones were reaped."""
    intact, _ = await _survey(self)
    return intact, self._reapable_ms


ROLLBACK_PLANTS = {
    "positions-not-durable": [(PeerPositions, "of", _remember_until_restart)],
    "log-trusted": [(DiskProgress, "confirm", _confirm_without_note)],
    "zombies-kept": [(ZombieSweep, "_survey", _find_no_intact_peer)],
    "last-copy-swept": [(ZombieSweep, "_survey", _judge_by_age)],
}
