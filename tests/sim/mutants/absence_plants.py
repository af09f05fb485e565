"""Bugs in putting members out, in rebuilds and in returns, see `ring.absence`."""

from dataclasses import replace

import msgspec

from dynafs.admin.self_healing import absences, rebuilds
from dynafs.admin.self_healing.absences import AbsenceKeeper
from dynafs.admin.self_healing.rebuilds import Rebuilds
from dynafs.admin.status import verdict
from dynafs.background.garbage_collection.hidden_versions import HiddenVersions
from dynafs.background.garbage_collection.manifest_scan import ManifestScan
from dynafs.background.garbage_collection.reference_checks import ReferenceChecks
from dynafs.background.garbage_collection.tombstones import TombstoneReaper
from dynafs.background.rejoin import return_review
from dynafs.background.rejoin.return_review import ReturnReview, _Objection
from dynafs.background.repair.rescue import RescueGuard
from dynafs.background.repair.upload_lookup import UploadLookup
from dynafs.background.resync.fill import Fill
from dynafs.cluster.jobs.job import Job
from dynafs.cluster.membership import RingRegister
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.rollback_watch import RollbackWatch
from dynafs.cluster.replica import absence_gate
from dynafs.core.files import FileName
from dynafs.core.files.version import UNSTAMPED, Version, VersionKind
from dynafs.core.ring import absence
from dynafs.core.ring.view import RingView
from dynafs.core.wire.messages.records import ReapRecords
from dynafs.core.wire.records import record_digest
from dynafs.errors import StoreFull
from dynafs.local.storage.index.stored import stored_record
from dynafs.objects.catalog.bucket_writes import BucketWrites
from dynafs.objects.contents.references import ReferenceNotifier
from tests.sim.mutants.lock_plants import UNGUARDED_HEADS

_find, _ask_all, _objection = UploadLookup.find, ManifestScan._ask_all, ReturnReview._objection
_of_one_bucket, _check_incoming = HiddenVersions._of_one_bucket, absence_gate.check_incoming
_bucket = ReturnReview._bucket
_withdraw, _guard_learns = ReturnReview._withdraw, RescueGuard._on_ring_learned
_learn, _adopt = RingRegister.learn, RingRegister._adopt
_why_needed, _unconfirmed = absence.why_needed, ReferenceNotifier.unconfirmed


def _wait_for_nobody(self, due):
    """Collect when the members that are up have been scanned, although the others are not out."""
    return due


async def _find_among_live(self, uploads, nodes_of):
    return await _find(self, uploads, lambda place: list(filter(self._cluster.is_up, nodes_of(place))))


async def _ask_live(self, requests, body=b""):
    return await _ask_all(self, {node: one for node, one in requests.items() if self._cluster.is_up(node)}, body)


async def _skip_review(self, job=None):
    """Take a member in with all its records."""


def _admitting(word):
    async def objection(self, *arguments):
        """Leave out one of the reasons to withdraw a version."""
        found = await _objection(self, *arguments)
        return None if found and word in found.reason else found

    return [(ReturnReview, "_objection", objection)]


async def _always_sure(self, *arguments):
    """Take a file that is older than its bucket for a failed write, whatever the bucket acknowledges."""
    found = await _objection(self, *arguments)
    return found and found._replace(is_unsure=False)


async def _object_to_all(self, *arguments):
    """Withdraw every version that no other owner has, also beside a lost disk."""
    return _Objection("nobody else has it", is_harmful=True)


def _expiring(*, is_available):
    async def of_one_bucket(self, references):
        """Collect in a bucket whose acknowledged versions may be only on a member that is out."""
        hidden = await _of_one_bucket(self, references)
        quorum = hidden and await self._buckets.quorum_of(FileName.from_key(hidden[0].key))
        return [] if hidden and quorum.is_available == is_available else hidden

    return [(HiddenVersions, "_of_one_bucket", of_one_bucket)]


async def _reap_among_required(self, keys):
    """Remove tombstones without the members that are out."""
    rows = [(key, record_digest(data)) for key in keys if self._is_due(key, data := self._settled(key))]
    for node in self._cluster.view.required if rows else ():
        await self._cluster.call(node, ReapRecords(), msgspec.msgpack.encode(rows))
    return len(rows)


def _keep_caches(self, before, after):
    """Go on with the settings of buckets from before the absence."""


def _check_only_own_state(view, me, peer, request):
    """Rely on a member that is out to send no records."""
    _check_incoming(view, me, me, request)


def _only_required(self):
    """Complete a refill without an owner that is out."""
    return self.required


def _needed_alone(state, node, needed_at):
    """Check each member against the limits as if no other one were out."""
    return _why_needed(replace(state, away={}), node, needed_at)


async def _ask_nobody(self, node):
    """Put a member out that only this node misses."""
    return self._absent_s()


def _never_back(self, node):
    """Vote by the last look at the peers, though the member has connected since."""
    return False


def _never_founding(self):
    """Count the wait for a founder as its absence."""
    return False


def _never_hold(self, *, is_on):
    """Hand off data while the node is out or vacated."""


def _leaving_is_waited_for(self, node, absent_s):
    """Let collection wait for a dead member while its leave waits for room."""
    return absent_s >= self._out_after_s


async def _excuse_no_holder(self, key, upload_id, ids, policy, *, is_copy=False):
    """Store whole copies for a copy of a file, because a holder is out."""
    return await _unconfirmed(self, key, upload_id, ids, policy)


async def _report_nothing(self, peers):
    """Keep a member in whose disk is gone, because it still answers."""


def _never_overtaken(state):
    """Go on with the rebuild of a member that is back."""
    return False


async def _wait_for_room(self, state, now_s):
    """Let a rebuild wait for room forever."""


def _up_unless_out(self, peer):
    """Never check the disk against a member that is out, and so refuse its return."""
    return self._cluster.is_up(peer)


async def _deleted_if_unknown(self, name):
    """Take a bucket whose record no owner can show for deleted."""
    return await _bucket(self, name) or Version(UNSTAMPED, VersionKind.TOMBSTONE)


async def _withdraw_unconfirmed(self, key, judged, others, objection, time):
    """Withdraw a version although no owner has kept its disk."""
    await _withdraw(self, key, judged, others, objection._replace(is_harmful=True), time)


async def _stay_listed(store, files, view, key, version):
    """Leave the references of a withdrawn version as the member's walk has confirmed them."""


def _without_fragments(self, chunk_id):
    """Overlook the references of a withdrawn version's fragments."""
    return [chunk_id]


async def _unlist_in_doubt(self, key, judged, *arguments):
    """Take every withdrawn version for a failed upload."""
    await _withdraw(self, key, judged, *arguments)
    for version in stored_record(judged).versions:
        await return_review.unlist_chunks(self._store, self._services.files, self._cluster.view, key, version)


def _keep_one_copy(self, before, after):
    """Let the copy of the store from an earlier absence serve for the next one."""
    is_kept = self._is_old_disk_kept
    _guard_learns(self, before, after)
    self._is_old_disk_kept = is_kept


def _fits_anyway(plan, reports):
    """Move data back to a member without a look at its room."""
    return []


def _vacated_may_return(self, node):
    """Let a rebuild wait for the fragments of the member that it vacates."""
    return node in self._view.ring.zones or self._cluster.is_up(node)


async def _serve_only_by_stored_ring(self, nodes):
    """Fail a client's request because the disk rejects the ring state."""
    await self.catch_up(nodes)


def _adopt_only_stored(self, state):
    """Go on by the former ring state, which peers reject."""
    if state is self.stored:
        _adopt(self, state)


async def _confirm_unstored(self, state, peer=""):
    """Take a ring state that is only in memory for stored."""
    if state.version > self.state.version:
        await _learn(self, state, peer)


async def _wait_for_others_room(self, *arguments):
    """Stay away until the other owners have room for a failed write."""
    found = await _objection(self, *arguments)
    if found and "no room" in found.reason:
        raise StoreFull(found.reason)
    return found


def _urgent_action_or_wait(survey, problems, blockers):
    """Advise waiting unless a problem that is worse than a warning has an action."""
    return next((one.action for one in problems if one.level != "warning" and one.action), "wait")


ABSENCE_PLANTS = {
    "status-waits-for-a-stuck-rebuild": [(verdict, "next_step", _urgent_action_or_wait)],
    "unknown-bucket-taken-for-deleted": [
        (ReturnReview, "_bucket", _deleted_if_unknown),
        (ReturnReview, "_withdraw", _withdraw_unconfirmed),
    ],
    "rebuild-waits-for-vacated-fragments": [(Fill, "_may_return", _vacated_may_return)],
    "change-back-without-room": [(rebuilds, "shortages", _fits_anyway)],
    "only-a-quorum-scanned": [
        (ReferenceChecks, "_answerable", _wait_for_nobody),
        (UploadLookup, "find", _find_among_live),
        (ManifestScan, "_ask_all", _ask_live),
    ],
    "return-not-reviewed": [(ReturnReview, "run", _skip_review)],
    "withdrawn-chunks-stay-listed": [(return_review, "unlist_chunks", _stay_listed)],
    "withdrawn-fragments-stay-listed": [(RingView, "piece_ids", _without_fragments)],
    "unsure-withdrawal-is-silent": [(ReturnReview, "_withdraw", _unlist_in_doubt)],
    "one-copy-serves-all-absences": [(RescueGuard, "_on_ring_learned", _keep_one_copy)],
    "review-ignores-collection": _admitting("collected"),
    "review-ignores-deleted-buckets": _admitting("deleted"),
    "review-ignores-history": [*_admitting("history"), UNGUARDED_HEADS],
    "review-trusts-the-date-of-a-bucket": [(ReturnReview, "_objection", _always_sure)],
    "review-withdraws-the-last-copy": [(ReturnReview, "_objection", _object_to_all)],
    "hidden-write-collected": _expiring(is_available=False),
    "hidden-available-write-collected": _expiring(is_available=True),
    "reaped-while-a-member-is-out": [(TombstoneReaper, "reap", _reap_among_required)],
    "caches-outlast-an-absence": [(BucketWrites, "on_ring_learned", _keep_caches), UNGUARDED_HEADS],
    "records-taken-from-an-absent-member": [(absence_gate, "check_incoming", _check_only_own_state)],
    "refill-skips-an-absent-owner": [(Cluster, "witnesses", property(_only_required))],
    "limits-checked-for-each-alone": [(absence, "why_needed", _needed_alone), (absences, "why_needed", _needed_alone)],
    "put-out-without-a-majority": [(AbsenceKeeper, "_ask", _ask_nobody)],
    "connected-member-put-out": [(AbsenceKeeper, "_is_back", _never_back)],
    "late-founder-put-out": [(Cluster, "is_founding", property(_never_founding))],
    "handed-off-while-vacated": [(Job, "hold", _never_hold)],
    "scan-waits-for-the-leaving-node": [(AbsenceKeeper, "_is_due", _leaving_is_waited_for)],
    "copy-needs-an-absent-holder": [(ReferenceNotifier, "unconfirmed", _excuse_no_holder)],
    "member-without-a-disk-stays-in": [(AbsenceKeeper, "_report_failure", _report_nothing)],
    "overtaken-rebuild-goes-on": [(rebuilds, "is_overtaken", _never_overtaken)],
    "stalled-rebuild-goes-on": [(Rebuilds, "_cancel_if_stalled", _wait_for_room)],
    "absent-member-never-checked": [(RollbackWatch, "_is_up", _up_unless_out)],
    "unstored-ring-ignored": [(RingRegister, "_adopt", _adopt_only_stored)],
    "reads-need-a-stored-ring": [(Cluster, "catch_up_to_serve", _serve_only_by_stored_ring)],
    "unstored-ring-confirmed": [(RingRegister, "learn", _confirm_unstored)],
    "return-waits-for-room": [(ReturnReview, "_objection", _wait_for_others_room)],
}
