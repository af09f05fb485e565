"""Bugs that remove a copy, a fragment or a hint for a piece that nobody has read, or that never get to remove it."""

from dynafs.background.conversion.piece import PieceConverter
from dynafs.background.hinted_handoff import job as handoff
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.repair.verification import verified_hash
from dynafs.cluster.replica.chunks import ChunkService
from dynafs.core.ring.fragments import is_fragment

_bad_among = PieceConverter._bad_among


async def _trust_fragments(self, places, hashes):
    """Drop a copy because the holders' indexes list its fragments."""
    return [] if is_fragment(places[0].piece_id) else await _bad_among(self, places, hashes)


async def _trust_copies(self, places, hashes):
    """Drop a fragment because the owners' indexes list its chunk."""
    return await _bad_among(self, places, hashes) if is_fragment(places[0].piece_id) else []


async def _trust_checksums(self, places, hashes):
    """Drop a copy for any fragments that can be read."""
    return [one for one in places if await verified_hash(self._cluster, one) is None]


async def _trust_owners_that_are_up(self, hint, peers):
    """Drop an old hint and its copy without asking the owners."""
    return self._may_expire(hint, peers)


async def _take_for_held(self, hint, data):
    """Drop a stray record without asking whether its owner has the same."""
    return True


async def _keep_release(self, places, reference):
    """Leave the new form of a chunk in use although its file was deleted meanwhile."""


class _Equal:
    def __ne__(self, other):
        return False


def _read_anew(self, piece_id):
    """Start a read of its own for each request that verifies a piece."""
    return self._store.read_chunk(piece_id)


def _always_in_time(self, began_s):
    """Drop a piece however old the confirmations of its replacements are."""
    return True


def _equal_to_all(body):
    """Take an owner's fragment for the right one because its checksum holds."""
    return _Equal()


def _wait_for_the_interval(self, hint):
    """Leave the hint for a slow owner to the next regular run."""


REMOVAL_PLANTS = {
    "conversion-trusts-the-index": [(PieceConverter, "_bad_among", _trust_fragments)],
    "conversion-back-trusts-the-index": [(PieceConverter, "_bad_among", _trust_copies)],
    "conversion-trusts-checksums": [(PieceConverter, "_bad_among", _trust_checksums)],
    "late-conversion-drops": [(PieceConverter, "_is_in_time", _always_in_time)],
    "release-misses-new-form": [(PieceConverter, "_pass_on_release", _keep_release)],
    "verification-starts-anew": [(ChunkService, "_read_shared", _read_anew)],
    "handoff-trusts-checksums": [(handoff, "chunk_id_of", _equal_to_all)],
    "hint-expires-unverified": [(Handoff, "_is_dispensable", _trust_owners_that_are_up)],
    "stray-record-not-compared": [(Handoff, "_has_stray", _take_for_held)],
    "owner-hint-waits": [(Handoff, "_on_hint", _wait_for_the_interval)],
}
