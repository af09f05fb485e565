"""Garbage collection: removes chunks that no version uses any more.

Problem: the space of overwritten, deleted and abandoned contents must be freed. But removing a chunk too early loses
data, and a node that does not find a use for a chunk may be stale, may have an empty disk, or may ask too early.

Rule: references nominate a chunk for removal, and records decide. The last reference, and with it the chunk, goes only
after a scan of all members found no version that lists the chunk (`manifest_scan`). So a missing reference never loses
a stored file, however the copy arrived.

A reference is checked when it was released, or when it was not confirmed for `reference_age_s` (the walk confirms the
references of living versions). The check asks every node that may hold the file's record, all N owners and all
fallbacks, whether a version of this upload exists; while one of them does not answer, the reference stays. If none has
such a version, the check is repeated after `collection_grace_s`, measured by the monotonic clock, and the reference has
then expired unless it was confirmed in the meantime. An upload that takes longer than half the grace renews its
references before it commits, so an expired reference always belongs to an upload that can no longer commit.

Alternatives: reference counts across nodes cannot be kept exact while nodes fail. Trusting the coordinator of an
overwrite would remove chunks that a stale owner may still return.

Tested in the simulator: after every run exactly the chunks of living versions are left, with clocks that jump.
"""

import asyncio
from collections.abc import Awaitable, Iterable, Sequence

from dynafs.config import HealingSettings
from dynafs.coordinator.chunks import ReplicatedChunks
from dynafs.errors import DynafsError
from dynafs.healing.handoff import Handoff
from dynafs.healing.manifest_scan import ManifestScan
from dynafs.healing.upload_lookup import Found, UploadLookup
from dynafs.jobs.job import Job, JobRegistry
from dynafs.membership.cluster import Cluster
from dynafs.observe import metrics
from dynafs.observe.events import get_logger
from dynafs.ports import Clock, Reference, Store
from dynafs.replica.references import is_within
from dynafs.ring import file_hash

log = get_logger()

#: References per page.
PAGE_REFERENCES = 512
#: References that wait for their second check or for the scan; further ones wait for a later run.
DEAD_MAX = 100_000
#: The pause after a manifest scan is this many times as long as the scan, but at most the grace.
SCAN_PAUSE_FACTOR = 10


class GarbageCollector:
    """Removes one node's references to uploads that no version comes from any more."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        chunks: ReplicatedChunks,
        handoff: Handoff,
        clock: Clock,
        jobs: JobRegistry,
        settings: HealingSettings,
    ) -> None:
        self._cluster, self._store, self._handoff, self._clock = cluster, store, handoff, clock
        self._age_ms, self._grace_s = 1000 * settings.reference_age_s, settings.collection_grace_s
        self._jobs = jobs
        self.job = jobs.add("collection", self._collect, settings.collection_interval_s)
        self._uploads = UploadLookup(cluster, self.job.note)
        self._scan = ManifestScan(cluster, store, chunks, self.job)
        self._next_scan_s = clock.monotonic_s()
        #: {reference: monotonic seconds of the first check that found no version of its upload}
        self._dead: dict[Reference, float] = {}

    async def _collect(self, job: Job) -> None:
        still_dead: dict[Reference, float] = {}
        last: list[Reference] = []
        after, dropped_before = b"", job.status.mended
        while page := await self._store.scan_references(after, PAGE_REFERENCES):
            await job.step()
            now_ms = self._clock.wall_ms()
            due = [one for one in page if not is_within(one, now_ms, self._age_ms)]
            if due:
                kept = await self._drop_all(await self._check(due, still_dead), keeps_last=True)
                still_dead |= {one: self._dead[one] for one in kept if one in self._dead}
                last += kept
            misplaced = [
                one
                for one in page
                if is_within(one, now_ms, self._age_ms) and self._cluster.me not in self._cluster.owners(one.chunk_id)
            ]
            if misplaced:
                await self._hint_misplaced(misplaced)
            job.status.items += len(page)
            after = page[-1].chunk_id + page[-1].upload_id
        self._dead = still_dead
        if last and (job.is_requested or self._clock.monotonic_s() >= self._next_scan_s):
            try:
                await self._remove_unused(last)
            except DynafsError as error:
                job.note(error)
        if job.status.mended > dropped_before:
            self._jobs.run_soon("compaction", self._grace_s / 10)
        if still_dead:
            job.run_soon(self._grace_s)

    async def _check(self, due: list[Reference], still_dead: dict[Reference, float]) -> list[Reference]:
        """Check references that are due: confirm those in use, return those found unused twice."""
        # Nothing could follow from a check during the grace, nor from a first one whose result there is no room for.
        grace_start_s = self._clock.monotonic_s() - self._grace_s
        still_dead |= {one: self._dead[one] for one in due if self._dead.get(one, grace_start_s) > grace_start_s}
        has_room = max(len(still_dead), len(self._dead)) < DEAD_MAX
        due = [one for one in due if one not in still_dead and (has_room or one in self._dead or not one.is_released)]
        known = await self._uploads.find(((one.key, one.upload_id) for one in due), self._cluster.possible_holders)
        now_s, expired, confirmations = self._clock.monotonic_s(), list[Reference](), list[Awaitable[None]]()
        for one in due:
            found = known.holders[one.key, one.upload_id]
            first_s = self._dead.get(one, now_s)
            if (one.key, one.upload_id) in known.unsure:
                if one in self._dead:
                    still_dead[one] = first_s
            elif found:
                confirmations.append(self._keep(one, known))
            elif now_s - first_s >= self._grace_s:
                expired.append(one)
            elif has_room and len(still_dead) < DEAD_MAX:
                still_dead[one] = first_s
        await self._gather(confirmations)
        return expired

    async def _remove_unused(self, last: Sequence[Reference]) -> None:
        """Remove the chunks of these expired references, unless a version lists them. Raises DynafsError."""
        started_s = self._clock.monotonic_s()
        used = await self._scan.in_use({one.chunk_id for one in last})
        now_s = self._clock.monotonic_s()
        self._next_scan_s = now_s + min(SCAN_PAUSE_FACTOR * (now_s - started_s), self._grace_s)
        unused = [one for one in last if one.chunk_id not in used]
        for one in unused:
            # The same reference may be stored again, and then gets a new grace.
            self._dead.pop(one, None)
        for start in range(0, len(unused), PAGE_REFERENCES):
            await self._drop_all(unused[start : start + PAGE_REFERENCES], keeps_last=False)

    async def _hint_misplaced(self, misplaced: list[Reference]) -> None:
        """Hint chunks that belong to other nodes since the ring changed, before their references are due.

        Unused references become due at once. Uploads under way are safe: their references are never as old as the
        grace.
        """
        known = await self._uploads.find(
            ((one.key, one.upload_id) for one in misplaced), self._cluster.possible_holders
        )
        now_ms = self._clock.wall_ms()
        for one in misplaced:
            upload = one.key, one.upload_id
            try:
                if known.holders[upload] or upload in known.unsure:
                    await self._keep(one, known)
                elif not is_within(one, now_ms, 1000 * self._grace_s):
                    await self._store.release_reference(one.chunk_id, one.upload_id)
            except DynafsError as error:
                self.job.note(error)

    async def _drop_all(self, expired: Sequence[Reference], *, keeps_last: bool) -> list[Reference]:
        """Remove references; return those that are still stored unchanged."""
        await self._gather(self._drop(one, keeps_last=keeps_last) for one in expired)
        return [one for one in expired if self._store.reference(one.chunk_id, one.upload_id) == one]

    async def _gather(self, steps: Iterable[Awaitable[None]]) -> None:
        """Run steps together, so that one sync serves all of them, and note those that fail."""
        for outcome in await asyncio.gather(*steps, return_exceptions=True):
            if isinstance(outcome, DynafsError):
                self.job.note(outcome)
            elif outcome is not None:
                raise outcome

    async def _keep(self, reference: Reference, known: Found) -> None:
        """Confirm a reference if all owners hold the version.

        Otherwise a write or delete is under way: check again soon.
        """
        upload = reference.key, reference.upload_id
        owners, holders = self._cluster.owners(file_hash(reference.key)), known.holders[upload]
        # A row has as many owners as its head, but other ones.
        is_settled = len(holders) >= len(owners) if upload in known.in_rows else set(owners) <= set(holders)
        if is_settled:
            await self._store.confirm_reference(reference.chunk_id, reference.upload_id, reference.key)
            await self._handoff.hint_chunk(reference)

    async def _drop(self, reference: Reference, *, keeps_last: bool) -> None:
        await self._store.drop_reference(reference, keeps_last=keeps_last)
        if self._store.reference(reference.chunk_id, reference.upload_id) is not None:
            return
        self.job.status.mended += 1
        if self._store.chunk_state(reference.chunk_id) == "missing":
            metrics.chunks_collected.inc()
            log.debug("chunk.collected", chunk=reference.chunk_id.hex())
