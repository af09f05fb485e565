"""Planted bugs in the shortcuts of the walk."""

from dynafs.background.garbage_collection import use_reader
from dynafs.background.scrub import record_walk
from dynafs.background.scrub.bulk_confirmation import BulkConfirmation
from dynafs.background.scrub.record_walk import RecordWalk
from dynafs.background.scrub.shortlist import Shortlist
from dynafs.cluster.coordinator.stripes.presence import Presence
from dynafs.core.wire import records
from dynafs.core.wire.checksummed import PREFIX_SIZE_BYTES, wrap

_unsettled = BulkConfirmation.unsettled


def _yes(*arguments):
    """Check nothing."""
    return True


def _no(*arguments):
    """Want nothing."""
    return False


async def _visit_nothing(self, keys):
    """Skip the walk of an unchanged store."""


def _no_strays(self, view, sums):
    """Take every tree of another node's partition for empty."""
    return frozenset()


def _look_without_checksum(data):
    """Take damaged bytes for what they say."""
    return records.may_need_upkeep(wrap(records.RECORD_FORMAT, data[PREFIX_SIZE_BYTES:]))


async def _settle_all(self, files):
    """Confirm references, and ignore the replies."""
    await _unsettled(self, files)
    return set()


WALK_PLANTS = {
    "unchanged-store-not-walked": [(RecordWalk, "_visit_listed", _visit_nothing)],
    "shortlist-outlives-a-write": [(Shortlist, "_is_for", _yes)],
    "shortlist-never-expires": [(Shortlist, "_is_young", _yes)],
    "strays-sifted-out": [(RecordWalk, "_with_strays", _no_strays)],
    "tombstones-sifted-out": [(record_walk, "may_need_upkeep", records.may_list_chunks)],
    "sifted-without-checksum": [(record_walk, "may_need_upkeep", _look_without_checksum)],
    "uses-sifted-out": [(use_reader, "may_list_chunks", _no)],
    "bulk-replies-ignored": [(BulkConfirmation, "unsettled", _settle_all)],
    "readable-stripe-settled": [(Presence, "replaces_copies", Presence.is_decodable)],
}
