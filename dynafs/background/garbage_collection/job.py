"""Garbage collection: removes chunks that no version uses any more.

A chunk is *misplaced* if the ring assigns it to other nodes.

A reference that `is_released` is of one of two kinds. If it `has_ended`, its upload is known to be over, as after a
delete. Otherwise it was released on a mere suspicion that it is unused (`is_guess`). Confirming a reference undoes
either kind of release, unless `keeps_release` is passed.

Problem: the space of overwritten, deleted and abandoned contents must be freed. But removing a chunk too early loses
data, and a node that does not find a use for a chunk may be stale, may have an empty disk, or may ask too early.

Rule: references nominate a chunk for removal, and records decide. The last reference, and with it the chunk, goes only
after a scan of all members found no version that lists the chunk (`manifest_scan`). So a missing reference never loses
a stored file, however the copy arrived.

A run reads only a queue on disk, so the work follows what was deleted. A reference goes through these steps:

1. It is queued by a release, or by the sweep (`reference_sweep`) if nothing has confirmed it for `reference_age_s`.
   The periodic walk over all records confirms the references of living versions.
2. A *check* asks all owners and fallbacks of the file's record whether a version of this upload exists
   (`reference_checks`). If none has one, the time is noted in the queue entry, and a release that was lost is made up
   for (`recorded_deletes`).
3. After a *grace* of `collection_grace_s`, a second such check lets the reference *expire*, unless it was confirmed
   meanwhile. An unreleased reference may belong to an upload in flight, so its grace also outlasts any upload's lease
   (`contents.lease`). The upload of an expired reference can thus no longer commit.
4. If a delete has released it (`Reference.has_ended`), it is removed: after the scan, if it is the chunk's last one.
   Otherwise lost records may be the cause, so the `backstop` *marks* it in the queue and decides when it goes.

The backstop is called in this order: `begin_run`; `is_waiting`, to skip references that it has already marked; after a
scan, `mark`; `judge`, which decides whether all marked references must stay; and `may_drop` for each. Every run ends
with `judge` too. `ask_for_review` has the marked references checked again, in case their records have returned.

Nodes scan together, so steps 3 and 4 wait until `scan_schedule` gives the collector a *turn* to scan. (The unrelated
`job.turn.give_way` only lets other tasks run.) A reclaim, which frees space at once, replaces the grace by a
*clearance*: all members confirm that their transfers in flight have ended.

Alternatives: reference counts across nodes cannot be kept exact while nodes fail. Trusting the coordinator of an
overwrite would remove chunks that a stale owner may still return.

Tested in the simulator: after every run exactly the chunks of living versions are left, with clocks that jump.
"""

from collections.abc import AsyncIterator, Sequence

from dynafs.background.garbage_collection.backstop import Backstop
from dynafs.background.garbage_collection.candidates import Candidates
from dynafs.background.garbage_collection.deleted_backlog import DeletedBacklog
from dynafs.background.garbage_collection.grace import Clearance, Grace
from dynafs.background.garbage_collection.hidden_versions import HiddenVersions
from dynafs.background.garbage_collection.manifest_scan import ManifestScan
from dynafs.background.garbage_collection.recorded_deletes import RecordedDeletes
from dynafs.background.garbage_collection.reference_checks import ReferenceChecks
from dynafs.background.garbage_collection.reference_sweep import ReferenceSweep
from dynafs.background.garbage_collection.scan_schedule import ScanSchedule
from dynafs.background.garbage_collection.suspects import is_suspected
from dynafs.background.garbage_collection.use_reader import UseReader
from dynafs.background.hinted_handoff.job import Handoff
from dynafs.background.repair.job_runs import run_to_end
from dynafs.background.repair.rescue import RescueGuard
from dynafs.cluster.jobs.job import Job, JobRegistry
from dynafs.cluster.membership import DiskHistory
from dynafs.cluster.membership.cluster import Cluster
from dynafs.cluster.membership.lost_writes import LostWrites
from dynafs.cluster.replica.references import is_within
from dynafs.config import HealingSettings
from dynafs.errors import DynafsError
from dynafs.local.observe import metrics
from dynafs.local.observe.events import get_logger
from dynafs.local.ports import Clock, QueueEntry, Reference, Store

log = get_logger()

#: References per page.
PAGE_REFERENCES = 512
#: Chunks that one manifest scan is asked about. For more, the next scan follows at once.
DEAD_MAX = 1_000_000
#: Intervals in which a run should end. Most runs only look at an empty queue, but one with a scan reads all records.
WITHIN_INTERVALS = 36


class GarbageCollector:
    """Removes one node's references to uploads that no version comes from any more."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        reader: UseReader,
        schedule: ScanSchedule,
        handoff: Handoff,
        rescue: RescueGuard,
        clock: Clock,
        jobs: JobRegistry,
        settings: HealingSettings,
        hidden: HiddenVersions,
        disk: DiskHistory,
        lost_writes: LostWrites,
    ) -> None:
        self._cluster = cluster
        self._store = store
        self._handoff = handoff
        self._clock = clock
        self._age_ms = 1000 * settings.reference_age_s
        self._limits = cluster.limits
        self._rescue = rescue
        self._jobs = jobs
        self._schedule = schedule
        interval_s = settings.collection_interval_s
        within_s = min(WITHIN_INTERVALS * interval_s, settings.reference_age_s)
        self.job = jobs.add("collection", self._run, interval_s, within_s=within_s, frees_space=True)
        # The first run sweeps. It starts as promptly as one after a release, so that the graces end for the same scan.
        self.job.run_soon(self._limits.collect_soon_s)
        self._scan = ManifestScan(cluster, store, reader, self.job)
        self._sweep = ReferenceSweep(cluster, store, clock, self.job, settings.reference_age_s)
        self.deletes = RecordedDeletes(cluster, store, clock, settings.reference_age_s)
        self.grace = Grace(store, clock, cluster.limits)
        self._checks = ReferenceChecks(cluster, store, handoff, hidden, clock, self.grace, self.job)
        self.backstop = Backstop(cluster, store, disk, clock, self.grace, lost_writes)
        self.backlog = DeletedBacklog(cluster, store, self.grace, self.job, interval_s)
        #: whether a reclaim waits in `run_at_once`
        self._is_for_reclaim = False
        #: the clearance that this reclaim has brought for the next run
        self._clearance: Clearance | None = None
        #: whether the next run begins with a search for the remains of recent uploads
        self.needs_search = False

    def on_released(self) -> None:
        """Check released references soon."""
        self.job.run_soon(self._limits.collect_soon_s)
        self.backlog.has_unchecked = True
        self.backlog.on_changed()

    async def run_at_once(self, clearance: Clearance | None = None) -> None:
        """Make all first checks now, and remove what a clearance covers.

        Only one caller may wait here at a time. Raises StoreFailed with the cause if some of the work was left out.
        """
        self._is_for_reclaim = True
        self._clearance = clearance
        self._schedule.end_wait()
        try:
            await run_to_end(self.job)
        finally:
            self._is_for_reclaim = False
            self._clearance = None

    async def _run(self, job: Job) -> None:
        self.grace.clearance = self._clearance
        try:
            await self._collect(job, is_thorough=job.is_requested and not self._is_for_reclaim)
            await self.deletes.age(job)
        finally:
            self.grace.clearance = None
            self.backlog.on_changed()

    async def _collect(self, job: Job, *, is_thorough: bool) -> None:
        """Go through the queue once: check its references, remove the expired ones, and schedule what has to follow.

        is_thorough: whether an operator has started this run, so that it waits for no schedule.
        """
        dropped_before = job.status.mended
        if is_thorough or self._sweep.is_due():
            self.backstop.ask_for_review()
            try:
                await self._sweep.run()
            except DynafsError as error:
                job.note(error)
        if is_thorough or self.needs_search:
            self.needs_search = False
            await job.gather([self._sweep.search(self.grace)])
        # A second check frees nothing without a scan, so both wait for their turn.
        has_scan_turn = self._schedule.take_turn() or is_thorough or self.grace.clearance is not None
        # This becomes False if a scan fails, since further second checks would be in vain.
        may_expire = has_scan_turn
        self.backlog.has_unchecked = False
        self.backstop.begin_run(has_turn=has_scan_turn)
        # `_triage` counts the misplaced chunks anew in each run.
        self._handoff.strays.begin_count()
        candidates = Candidates()
        # The candidates come from the rows of the queue after `start`, up to `end`.
        start = b""
        end = b""
        needs_scan_turn = False
        async for page in self._queue(b""):
            due = await self._triage(page)
            if not needs_scan_turn and not has_scan_turn:
                needs_scan_turn = self._checks.awaits_second_check(due)
            expired = await self._checks.check(due, may_expire=may_expire)
            assert all(due[reference] is not None for reference in expired), (
                "a reference would expire at its first check"
            )
            await self._drop_or_nominate(expired, candidates)
            job.status.items += len(page)
            end = page[-1].row
            if len(candidates) >= DEAD_MAX:
                may_expire = await self._remove_unused(candidates, start, end)
                candidates = Candidates()
                start = end
        # Store the running time by which graces are measured, so that they continue after a restart.
        await self.grace.store()
        if candidates:
            await self._remove_unused(candidates, start, end)
        await self.backstop.judge(self._queue(b""))
        if has_scan_turn or not end:
            self.backlog.note_attempt()
        if needs_scan_turn:
            await self._schedule.ask_for_turn()
        if job.status.mended > dropped_before:
            self._jobs.run_soon("compaction", self._limits.collect_soon_s)
        if end:  # the queue was not empty
            job.run_soon(self._limits.grace_s)

    async def _drop_or_nominate(self, expired: Sequence[Reference], candidates: Candidates) -> None:
        """Remove the expired references that need no scan, and add the others to the candidates.

        A reference needs none if a delete has released it and its chunk has another one, so no chunk is removed here.
        """
        ended = [reference for reference in expired if reference.has_ended]
        last_of_their_chunks = await self._drop_all(ended, keeps_last=True)
        # These stay even beside another reference, whose delete would otherwise take the chunk along.
        not_ended = [reference for reference in expired if not reference.has_ended]
        for reference in sorted(last_of_their_chunks + not_ended):
            candidates.add(reference)

    async def _queue(self, after: bytes) -> AsyncIterator[list[QueueEntry]]:
        while page := await self._store.scan_queue(after, PAGE_REFERENCES):
            await self.job.step()
            yield page
            after = page[-1].row

    async def _triage(self, page: Sequence[QueueEntry]) -> dict[Reference, float | None]:
        """Return {reference that is due for a check: the time of its first check, if it has had one}.

        Of the other references, the misplaced ones get hints, by which handoff sends their chunks to the owners. The
        rest leave the queue.
        """
        due: dict[Reference, float | None] = {}
        misplaced: list[Reference] = []
        done: list[QueueEntry] = []
        now_ms = self._clock.wall_ms()
        for entry in page:
            await self.job.turn.give_way()
            reference = entry.reference
            # A reference is due unless it was confirmed recently. A release sets its time back to 1970, so it is due.
            is_old = reference is not None and not is_within(reference, now_ms, self._age_ms)
            if reference is not None and (is_old or is_suspected(entry, self.grace)):
                self.backstop.has_unchecked |= not reference.has_ended
                if not self.backstop.is_waiting(entry):
                    due[reference] = self.grace.first_check_s(entry)
            elif reference is not None and self._cluster.me not in self._cluster.owners(reference.chunk_id):
                misplaced.append(reference)
            else:
                # Storing an entry without a note removes it from the queue.
                done.append(entry._replace(note=None))
        if done:
            await self.job.gather([self._store.update_queue(done)])
        if misplaced:
            await self.job.gather([self._handoff.strays.count(reference.chunk_id for reference in misplaced)])
            await self._checks.hint_misplaced(misplaced)
        return due

    async def _remove_unused(self, candidates: Candidates, start: bytes, end: bytes) -> bool:
        """Scan all manifests, and remove the candidates' chunks that none lists; return whether the scan was complete.

        Nothing is removed unless every member that is not out has read all its records. The caller must have found each
        candidate unused in two checks, with a grace or a clearance between them.

        start, end: the candidates' part of the queue.
        """
        if not self.job.is_requested:
            # Wait for the agreed start, so that each member reads its records once for all collectors.
            await self._schedule.wait_to_ask()
        # A former member may have records of its own, which the scan would not read.
        if not await self._rescue.may_collect():
            return False
        began_s = self._clock.monotonic_s()
        try:
            await self._scan.note_uses(candidates)
        except DynafsError as error:
            self.job.note(error)
            return False
        # The duration of this scan sets the pause before the next one.
        self._schedule.note_work("collector", began_s)
        if await self._drop_or_mark(candidates, start, end):
            await self._drop_marked(candidates, start, end)
        return True

    async def _drop_or_mark(self, candidates: Candidates, start: bytes, end: bytes) -> bool:
        """After a complete scan, remove the candidates that a delete has released. The backstop marks the others.

        Returns whether there were such others, and all of them are marked.
        """
        has_marked = False
        is_complete = True
        async for expired in self._still_expired(candidates, start, end):
            await self._drop_scanned([reference for reference in expired if reference.has_ended], candidates)
            is_used = {
                entry: candidates.is_used(reference.chunk_id)
                for reference, entry in expired.items()
                if not reference.has_ended
            }
            if is_used and is_complete:
                has_marked = True
                try:
                    await self.backstop.mark(is_used)
                except DynafsError as error:
                    # Deleted data must still go, since a full disk may be the cause.
                    self.job.note(error)
                    is_complete = False
        return has_marked and is_complete

    async def _drop_marked(self, candidates: Candidates, start: bytes, end: bytes) -> None:
        """After a complete scan, remove the marked candidates that the backstop lets go by a new count of orphans."""
        await self.backstop.judge(self._queue(b""))
        async for expired in self._still_expired(candidates, start, end):
            permitted = [reference for reference, entry in expired.items() if self.backstop.may_drop(entry)]
            await self._drop_scanned(permitted, candidates)

    async def _still_expired(
        self, candidates: Candidates, start: bytes, end: bytes
    ) -> AsyncIterator[dict[Reference, QueueEntry]]:
        """Yield the candidates by pages. One that was confirmed or released again meanwhile has no valid note."""
        async for page in self._queue(start):
            expired: dict[Reference, QueueEntry] = {}
            for entry in page:
                reference = entry.reference
                if reference is None or reference not in candidates:
                    continue
                if self.grace.is_over(reference, self.grace.first_check_s(entry)):
                    expired[reference] = entry
            yield expired
            if page[-1].row >= end:
                break

    async def _drop_scanned(self, expired: Sequence[Reference], candidates: Candidates) -> None:
        """Remove expired references. A chunk goes with its last one only if the caller's complete scan found no use."""
        unused = [reference for reference in expired if not candidates.is_used(reference.chunk_id)]
        await self._drop_all(unused, keeps_last=False)
        # These go now, beside the reference that the scan has restored: a handoff may remove that before the next run.
        used = [reference for reference in expired if candidates.is_used(reference.chunk_id)]
        await self._drop_all(used, keeps_last=True)

    async def _drop_all(self, expired: Sequence[Reference], *, keeps_last: bool) -> list[Reference]:
        """Remove references that have expired; return those that are still stored unchanged.

        keeps_last: whether to spare a chunk's last reference, and so the chunk. A caller may pass False only after a
            complete scan has found no version that lists the chunk.
        """
        await self.job.gather(self._store.drop_reference(reference, keeps_last=keeps_last) for reference in expired)
        stored: dict[Reference, Reference | None] = {}
        for reference in expired:
            await self.job.turn.give_way()
            stored[reference] = self._store.reference(reference.chunk_id, reference.upload_id)
        dropped = [reference.chunk_id for reference, current in stored.items() if current is None]
        self.job.status.mended += len(dropped)
        for chunk_id in dict.fromkeys(dropped):
            await self.job.turn.give_way()
            if self._store.chunk_state(chunk_id) == "missing":
                metrics.chunks_collected.inc()
                log.debug("chunk.collected", chunk=chunk_id.hex())
        return [reference for reference, current in stored.items() if current == reference]
