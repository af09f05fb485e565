"""The backstop: only a recorded delete frees a chunk quickly, and missing records alone never empty a disk.

This module handles the references that were never released, although the collector finds no version of their upload.
Their chunks are *orphans*, unless another upload uses them. The collector calls it in this order:

1. `mark` stores what a scan of all manifests has found, and when, in the reference's entry in the collector's queue.
2. `judge` counts the orphans, and asks all members whether there is a reason to keep them all. They are then *held*.
3. `may_drop` says whether a marked reference may go.

Until then the collector skips a marked reference, except in a *review*, which looks for records that have returned.

Problem: the scan proves that no record lists a chunk, but the records may be what is missing. If all nodes start once
without their indexes, they agree that nothing is in use.

Rule: an orphan waits for a week of the node's running time (which `Grace` counts across restarts),
whatever the settings, and is then checked and scanned for again. No orphan goes while a member has lost records that
no peer could give back. That has its own alarm (`membership.lost_writes`), and once the operator accepts the loss, it
explains the orphans (`known_causes`). Nor does one go while a member has more orphans than known events explain. The
status then fails until the records return, or until an operator frees the orphans of a preview.

Alternatives: judging only by the orphans' share of the disk would miss a small loss in a large store, and would take an
interrupted upload into a small store for a disaster. Judging only by known losses would miss the unnoticed ones.

Tested by the scenarios in `sim.scenarios.orphans`, and with real nodes in `tests/suites/recovery/test_orphans.py`.
"""

import math
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial

import msgspec

from dynafs.background.garbage_collection.grace import Grace
from dynafs.background.garbage_collection.known_causes import KnownCauses
from dynafs.background.garbage_collection.orphan_reports import OrphanReport, ask_about_orphans, must_hold
from dynafs.background.garbage_collection.orphans import Kind, Mark, OrphanCount, Tally, mark_of, with_mark
from dynafs.background.repair.record_comparison import differing_keys
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.facts import put_fact_soon
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.core.ring import file_hash
from dynafs.core.wire.messages.bulk import ROWS_MAX
from dynafs.local.ports import Clock, QueueEntry, Reference, Store
from dynafs.local.ports.rows import Gap
from dynafs.local.storage.index.stored import decode_stored

#: The running time for which an orphan stays at least. It is no setting, so that no mistake in the settings ends it.
ORPHAN_GRACE_S = 7 * 86_400
TALLY_FACT = "orphans"


class Backstop:
    """Decides about one node's expired references that no delete has released."""

    def __init__(
        self, cluster: Cluster, store: Store, disk: DiskHistory, clock: Clock, grace: Grace, lost_writes: LostWrites
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._disk = disk
        self._grace = grace
        self._lost_writes = lost_writes
        self._started_ms = clock.wall_ms()
        self._causes = KnownCauses(store, lost_writes, clock)
        disk.observe(self._causes.note_loss)
        if disk.loss_reason or (disk.is_lost and disk.must_refill):
            self._causes.note_loss()
        stored = store.fact(TALLY_FACT) or b"{}"
        #: the result of the last count of orphans. It is stored, so that a restart does not clear the status.
        self.tally: Tally = decode_stored("count of orphans", partial(msgspec.json.decode, type=Tally), stored)
        #: whether the queue may have references that have yet to be marked
        self.has_unchecked = True
        #: whether the marked references are to be checked again, because their records may have returned
        self._needs_review = False
        self._is_reviewing = False
        #: during a reclaim: an operator has given up the orphans that were marked up to this running time
        self.given_up_s = -math.inf
        #: whether all orphans must stay; true until `judge` has found otherwise
        self._is_held = True
        #: whether the queue may have marked references
        self._has_marks = False
        #: {member: when it has started, and whether its disk is complete}
        self._members: dict[str, tuple[int, bool]] = {}

    def report(self) -> OrphanReport:
        """Return what other members and previews need to know."""
        accepted_ms = min(self._lost_writes.accepted_ms, self._causes.last_accepted_ms())
        return OrphanReport(
            self.tally,
            Gap.OPEN if self._lost_writes.lacks_records else Gap.NONE,
            self.has_unchecked,
            self._disk.is_complete,
            self._started_ms,
            left_s=max(self._due_s(self.tally.latest_s) - self._grace.now_s(), 0.0),
            reaped_ms=max(self._disk.reaped_ms or 0, accepted_ms),
            accepted_ms=accepted_ms,
        )

    def ask_for_review(self) -> None:
        """Have the marked references checked again at the collector's next turn."""
        self._needs_review = True

    def begin_run(self, *, has_turn: bool) -> None:
        """Note that the collector begins to read its queue.

        has_turn: whether this run may scan. If not, a pending review stays pending until a run may.
        """
        self._is_reviewing = self._needs_review
        if has_turn:
            self._needs_review = False

    def is_waiting(self, entry: QueueEntry) -> bool:
        """Return whether a reference is marked, and nothing could follow from another check."""
        return self._mark_of(entry) is not None and not self._is_reviewing and not self.may_drop(entry)

    def may_drop(self, entry: QueueEntry) -> bool:
        """Return whether a marked reference may be removed. The caller must also have a fresh check and scan.

        An orphan may go if an operator has given it up. Otherwise nothing goes while orphans are held. If they are not,
        a reference goes if another upload uses its chunk, if other nodes own the chunk, or after `ORPHAN_GRACE_S`.
        """
        mark = self._mark_of(entry)
        if mark is None or entry.reference is None:
            return False
        if mark.kind is not Kind.SHARED and mark.at_s <= self.given_up_s:
            return True
        if self._is_held:
            return False
        # A ring change has copied the orphan to its new owners, and a node that leaves must become empty.
        # But a fragment that a conversion has left behind has no owner, and was copied nowhere.
        owners = self._cluster.owners(entry.reference.chunk_id) or self._cluster.view.nodes
        is_extra = self._cluster.me not in owners
        return mark.kind is Kind.SHARED or is_extra or self._grace.now_s() >= self._due_s(mark.at_s)

    def _due_s(self, marked_s: float) -> float:
        """Return the running time at which an orphan has had its week."""
        return max(marked_s, self.tally.settled_s) + ORPHAN_GRACE_S

    def is_orphan(self, entry: QueueEntry) -> bool:
        """Return whether a scan has found that no version lists the chunk of a reference."""
        mark = self._mark_of(entry)
        return mark is not None and mark.kind is not Kind.SHARED

    @property
    def is_held(self) -> bool:
        """Whether records may be missing, or that is not known yet."""
        return self._is_held

    def _mark_of(self, entry: QueueEntry) -> Mark | None:
        return None if self._grace.first_check_s(entry) is None else mark_of(entry)

    async def mark(self, is_used: Mapping[QueueEntry, bool]) -> None:
        """Store what a scan has found. An orphan keeps its first mark. Raises DynafsError.

        is_used: {entry of an expired reference: whether a version lists its chunk}.
        """
        kinds: dict[QueueEntry, Kind] = {}
        orphans: dict[QueueEntry, Reference] = {}
        for entry, is_shared in is_used.items():
            mark = self._mark_of(entry)
            is_unchanged = mark is not None and is_shared == (mark.kind is Kind.SHARED)
            if entry.reference is None or is_unchanged:
                continue
            if is_shared:
                kinds[entry] = Kind.SHARED
            else:
                orphans[entry] = entry.reference
        recorded = await self._recorded(sorted({orphan.key for orphan in orphans.values() if orphan.key}))
        reaped_ms = await self._reaped_ms() if any(orphan.was_listed for orphan in orphans.values()) else 0
        for entry, reference in orphans.items():
            kinds[entry] = Kind.EXPLAINED if reference.key in recorded else _kind_without_record(reference, reaped_ms)
        self._has_marks = True
        if kinds:
            now_s = self._grace.now_s()
            await self._store.update_queue([with_mark(entry, Mark(kind, now_s)) for entry, kind in kinds.items()])

    async def _recorded(self, keys: Sequence[bytes]) -> set[bytes]:
        """Return the keys under which an owner has a record, which may be a tombstone."""
        rows_by_owner: dict[str, list[tuple[bytes, bytes]]] = {}
        for key in keys:
            for node in self._cluster.owners(file_hash(key)):
                if node not in self._cluster.view.out:
                    # An empty digest means "no record", so a key differs exactly if the node has one.
                    rows_by_owner.setdefault(node, []).append((key, b""))
        recorded: set[bytes] = set()
        for node, rows in rows_by_owner.items():
            for start in range(0, len(rows), ROWS_MAX):
                recorded.update(await differing_keys(self._cluster, node, rows[start : start + ROWS_MAX]))
        return recorded

    async def _reaped_ms(self) -> int:
        """Return the time of the newest tombstone that a member has reaped. A restored disk does not know it."""
        reports = (await ask_about_orphans(self._cluster)).replies
        return max((report.reaped_ms for report in reports.values()), default=0)

    async def judge(self, queue: AsyncIterator[list[QueueEntry]]) -> None:
        """Count the orphans in the whole queue, and find out whether they are held. Raises StoreError."""
        self._is_held = True
        causes = self._causes
        causes.note_interrupted()
        accepted_ms = causes.last_accepted_ms()
        count = OrphanCount(self._store, accepted_ms)
        if self.has_unchecked or self._has_marks or causes.now.guesses:
            await self._count(queue, count)
        causes.note_queued(count.guesses)
        is_held = True
        if self._has_marks:
            asked = await ask_about_orphans(self._cluster)
            is_held = must_hold(asked)
            self._note_members(asked.replies)
            for report in asked.replies.values():
                causes.note_accepted(report.accepted_ms)
        # After news of an acceptance, the count is outdated. The orphans stay held until the next one.
        if causes.now.accepted_ms == accepted_ms:
            self._keep_tally(count)
            self._is_held = is_held or self.tally.is_alarming

    def _keep_tally(self, count: OrphanCount) -> None:
        """Complete a count with its alarm and the start of its week, and store it."""
        tally = count.tally
        if tally.chunks:
            tally.is_alarming = self._is_alarming(count)
            tally.accepted_ms = self._causes.now.accepted_ms
            has_alarm_ended = self.tally.is_alarming and not tally.is_alarming
            is_settled_now = has_alarm_ended or tally.accepted_ms != self.tally.accepted_ms
            tally.settled_s = self._grace.now_s() if is_settled_now else self.tally.settled_s
        if tally != self.tally:
            self.tally = tally
            put_fact_soon(self._store, TALLY_FACT, msgspec.json.encode(tally))
        if tally.chunks:
            # Keep storing the running time until the newest orphan is due, so that restarts do not lose it.
            self._grace.count_until(self._due_s(tally.latest_s))

    async def _count(self, queue: AsyncIterator[list[QueueEntry]], count: OrphanCount) -> None:
        """Count the orphans in the queue, and note whether it has marked and unmarked references."""
        has_unchecked = False
        has_marks = False
        async for page in queue:
            orphans: list[tuple[Reference, Mark]] = []
            for entry in page:
                if entry.reference is None or entry.reference.has_ended:
                    continue
                mark = self._mark_of(entry)
                count.guesses += entry.reference.is_released
                has_unchecked |= mark is None
                has_marks |= mark is not None
                if mark is not None and mark.kind is not Kind.SHARED:
                    orphans.append((entry.reference, mark))
            if orphans:
                await count.add(orphans)
        self.has_unchecked = has_unchecked
        self._has_marks = has_marks

    def _is_alarming(self, count: OrphanCount) -> bool:
        """Return whether the orphans may belong to objects whose records are missing."""
        if not self._cluster.is_member:
            # Its data was copied to the members or set aside (`repair.rescue`), and no status would show its alarm.
            return False
        if count.is_explained(self._causes.now):
            return False
        # An alarm lasts while at least half of the orphans' bytes remain. Otherwise it would end when new data lowers
        # their share, although that brings no record back.
        if self.tally.is_alarming and 2 * count.tally.size_bytes >= self.tally.size_bytes:
            return True
        # A known loss has its own alarm.
        return not self._lost_writes.lacks_records and count.is_suspect(self._causes.now)

    def _note_members(self, reports: Mapping[str, OrphanReport]) -> None:
        """Ask for a review if the members have changed: one that has restarted may have its real disk back."""
        members = {node: (report.started_ms, report.is_complete) for node, report in reports.items()}
        self._needs_review |= bool(self._members) and members != self._members
        self._members = members


def _kind_without_record(reference: Reference, reaped_ms: int) -> Kind:
    """Classify an orphan whose object has no record on any owner.

    reaped_ms: the time of the newest tombstone that any member has removed.
    """
    if reference.is_released:
        # No delete has released it, so this node has: on a guess, or when it found the chunk in a segment.
        return Kind.FOUND
    # A deleted version leaves a tombstone, but that may have been removed while this node was away. So a version has
    # only vanished if it was seen (`was_listed`) later than the time of every removed tombstone.
    return Kind.VANISHED if reference.was_listed and reference.since_ms > reaped_ms else Kind.EXPLAINED
