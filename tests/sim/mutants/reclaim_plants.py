"""Bugs in freeing space without the grace, see `dynafs.background.reclaim`."""

from dynafs.background.conversion.orphans import OrphanedPieces
from dynafs.background.conversion.piece import PieceConverter
from dynafs.background.garbage_collection.grace import Clearance
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.reclaim.confirmation import Confirmation
from dynafs.background.reclaim.outsiders import Outsiders
from dynafs.background.reclaim.watch import BacklogWatch
from dynafs.local.ports import Reference
from dynafs.local.storage.chunk_batch import ChunkBatch
from dynafs.objects.contents.assembly import Assembly
from dynafs.objects.contents.download import Download
from dynafs.objects.contents.pins import Pins

_begin, _pause, _drop = Download.begin, Confirmation._pause, ChunkBatch._drop
_reference = Handoff._reference


async def _download_without_pin(self, pin=None):
    """Rely on the grace."""
    if pin is not None:
        pin.release()
    await _begin(self)


async def _skip_silent_members(self):
    """Go by the members that confirm."""
    outcomes = [await self._ask(node) for node in self._cluster.view.required]
    return [one for one in outcomes if not isinstance(one, str)]


async def _repeat_the_first_round(self):
    """Ask nobody after the pause."""
    answers = await self._round()

    async def same_answers():
        del self._round
        return answers

    await _pause(self)
    self._round = same_answers


async def _at_once(self):
    """Do not wait."""
    return True


def _covers_guesses(self, reference, first_check_s):
    """Take every released reference for one of an upload that has ended."""
    return reference.is_released and first_check_s <= self.at_s and reference.upload_id not in self.pinned


def _drop_as_judged(self, write):
    """Remove a chunk that the scan has found unused, although an upload has just brought the same bytes."""
    if not write.keeps_last:
        self._is_last = lambda *_: True
    _drop(self, write)
    vars(self).pop("_is_last", None)


def _pin_nothing(self, source):
    """Copy a part from a source that is not pinned."""


def _no_pins(self):
    """Confirm that no transfer is in flight."""
    return []


def _always_due(self):
    """Scan for every delete."""
    return True


def _never_needed(self):
    """Leave reclaiming to the operator."""
    return False


async def _keep_release(self, target, held):
    """Hand a deleted chunk over like a living one."""


async def _take_for_live(self, hint):
    """Hand over a reference that has been collected, if its chunk is still there."""
    return await _reference(self, hint) or Reference(hint.chunk_id, hint.upload_id, hint.key, self._clock.wall_ms())


async def _no_other_reference(self, hint):
    """Give a hint up with its reference, although a copy of the object uses the chunk."""


def _store_no_outsiders(self):
    """Know only of the nodes that this process has met."""


async def _see_no_orphans(self, piece_id):
    """Leave orphans to garbage collection."""
    return []


async def _decode_no_orphan(self, view, piece):
    """Leave whole stripes behind, where no read finds them if their records return."""
    return True


RECLAIM_PLANTS = {
    "outsiders-forgotten": [(Outsiders, "note", _store_no_outsiders)],
    "conversion-waits-for-orphans": [(OrphanedPieces, "references_of", _see_no_orphans)],
    "conversion-strands-orphans": [(PieceConverter, "_is_undecodable", _decode_no_orphan)],
    "hint-outlives-its-release": [(Handoff, "_pass_on_release", _keep_release)],
    "hint-revives-its-reference": [(Handoff, "_reference", _take_for_live)],
    "hint-ends-with-its-reference": [(Handoff, "_any_reference", _no_other_reference)],
    "download-not-pinned": [(Download, "begin", _download_without_pin)],
    "source-of-a-part-not-pinned": [(Assembly, "pin", _pin_nothing)],
    "pins-not-reported": [(Pins, "upload_ids", _no_pins)],
    "reclaim-skips-silent-members": [(Confirmation, "_round", _skip_silent_members)],
    "reclaim-asks-once": [(Confirmation, "_pause", _repeat_the_first_round)],
    "reclaim-without-pause": [(Confirmation, "_pause", _at_once)],
    "reclaim-without-drain": [(Confirmation, "_is_drained", _at_once)],
    "reclaim-trusts-a-guess": [(Clearance, "covers", _covers_guesses)],
    "same-bytes-freed": [(ChunkBatch, "_drop", _drop_as_judged)],
    "reclaims-without-rest": [(BacklogWatch, "_is_due", _always_due)],
    "full-disk-waits-for-the-grace": [(BacklogWatch, "_is_needed", _never_needed)],
}
